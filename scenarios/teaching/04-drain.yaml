simswarm: 1
name: drain
title: Draining a node does not wait for the replacements
question: Does draining a node wait until its tasks run elsewhere?
stack: ./docker-stack.yml
cluster:
  managers: 3
  workers: 4
  nodes: {w1: {labels: {disk: ssd}}, w2: {labels: {disk: ssd}}}
images:
  postgres:16: {pull: 3s, start: 2s}
events:
  - {id: out, at: 30s, drain: "running(db)"}
  - {id: in, when: "services.db.running == 1 && time > 45.0", activate: [w1, w2]}
expect:
  - {name: the node is emptied, eventually: "nodes.w1.tasks == 0 || nodes.w2.tasks == 0", after: out, within: 15s}
  - {name: the database is down for a while, eventually: "services.db.healthy == 0", after: out, within: 5s}
  - {name: but not for long, availability: {service: db, max_downtime: 10s, during: out..end}}
  - {name: api never below two, running: {service: api, at_least: 2, during: out..end}}
  - {name: all is well again, converged: {after: out, within: 30s}}
look_for: >-
  It doesn't. The old tasks are stopped first; a service with one replica is down until the new one has
  started (docker/docs#9917). Draining changes nothing else: no election, no node down.
