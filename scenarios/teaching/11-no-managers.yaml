simswarm: 1
name: no-managers
title: All managers are down for five minutes
question: What still works while all managers are down?
stack: ./docker-stack.yml
cluster: {managers: 3, workers: 4, nodes: {m1: {}, w1: {labels: {disk: ssd}}}}
events:
  - {id: aside, at: 10s, drain: managers}
  - {id: dark, at: 60s, crash: managers, for: 5m}
expect:
  - {name: nobody decides, always: "raft.leader == ''", during: dark}
  - {name: nobody notices, availability: {service: web, min: 100%, max_downtime: 0s, during: dark}}
  - {name: the same tasks go on, always: "services.web.failed == 0", during: dark..end}
  - {name: all is known again, converged: {after: dark + 5m, within: 60s}}
look_for: >-
  Every container keeps running, because managers are needed only for changes. When the managers are back, the
  workers register again, and nothing is restarted.
