# A busy minute of every kind of service: what `simswarm hunt --mutant O…` plants its bugs in.
# It holds by itself; drawn faults come among its events. Seven hunts in eight draw other services.
simswarm: 1
x-services: drawn
name: control-plane
title: Every kind of service, and an operator who never rests
cluster:
  managers: 3
  workers: 3
  raft: {tick: 200ms, election_tick: 5}
  task_history: 1
  node: {boot: 0s}  # like the ticks, so that more happens in a minute
  nodes:
    w1: {cpus: 4, labels: {disk: ssd}}
    w2: {cpus: 4, labels: {disk: ssd}}
    w3: {cpus: 4}
images:
  "web:1": {stop: 4s}
  "web:2": {start: 1s}
  "web:bad": {exit: {after: 1s, code: 1}}
  "flaky:1": {exit: {after: 1s, code: 1}}
  "job:1": {exit: {after: 2s}}
stack:
  services:
    web:
      image: "web:1"
      ports: ["8000:80"]
      deploy:
        replicas: 5
        placement: {max_replicas_per_node: 2}
        update_config: {parallelism: 1, delay: 500ms, monitor: 2s}
    api:
      image: "api:1"
      ports: [{target: 80, published: 8080, mode: host}]
      deploy: {replicas: 4, restart_policy: {delay: 1s}, update_config: {parallelism: 2, monitor: 2s}}
    db:
      image: "db:1"
      deploy:
        replicas: 2
        placement: {constraints: [node.labels.disk == ssd]}
        resources: {reservations: {cpus: "2"}}
    log: {image: "log:1", deploy: {mode: global}}
    flaky: {image: "flaky:1", configs: [tuning], deploy: {restart_policy: {delay: 1s, max_attempts: 4}}}
  configs: {tuning: {file: tuning}}
  x-simswarm: {files: {config: {tuning: {base64: "eA=="}}}}
events:
  - {at: 5s, docker: {command: service create --name job --mode replicated-job --replicas 4 --max-concurrent 2 job:1, retry: 1s}}
  - {at: 6s, update: {service: web, image: "web:2"}}
  - {at: 8s, crash: leader, for: 10s}
  # a short name might be the beginning of another node's id, and that one would be removed
  - {at: 10s, join: {node: newcomer, role: worker}}
  - {at: 20s, docker: {command: swarm ca --rotate, retry: 1s}}
  - {at: 25s, drain: w3, for: 8s}
  - {at: 28s, scale: {web: 8, db: 4}}
  - {at: 36s, scale: {web: 3, db: 2}}
  - {at: 38s, label: {target: w1, remove: disk}}
  - {at: 44s, label: {w1: {disk: ssd}}}
  - {at: 45s, docker: {command: node rm --force newcomer, retry: 1s}}
  - {at: 46s, docker: service update --constraint-add node.labels.none!=x api}
  - {at: 48s, container: {target: api.1, exit: 0}}
  - {at: 49s, crash: newcomer, for: 3s}
  - {at: 50s, update: {service: web, image: "web:bad"}}
  - {at: 58s, pause: leader, for: 5s}
  - {at: 66s, crash: newcomer}  # what is removed by force goes on with its containers
  - {at: 70s, docker: {command: 'service update --force --image web:2 web', retry: 1s}}
  - {at: 71s, docker: {command: service rm flaky, retry: 1s}}
  # a worker that has lost its disk comes back as another node, without its labels
  - {at: 72s, docker: {command: 'service update --constraint-rm "node.labels.disk == ssd" db', retry: 1s}}
  - {at: 80s, drain: w2, for: 3s}
  - {at: 85s, docker: {command: node demote m3, retry: 1s}}
  # faults are drawn until 4 s after the last event that has a time of its own; what a node has lost
  # with its disk is known 17 s later, and only then an operator can see to it
  - {id: calm, at: 95s, note: nothing more happens}
  # a machine with a new disk that came just before there was a new root was refused for its token
  - {after: calm + 20s, docker: --host w1 swarm join --token $(docker swarm join-token -q worker) m1:2377}
  - {after: calm + 20s, docker: --host w2 swarm join --token $(docker swarm join-token -q worker) m1:2377}
  - {after: calm + 20s, docker: --host w3 swarm join --token $(docker swarm join-token -q worker) m1:2377}
  # Swarm lets go of tasks that wait for a node when their service is deployed again as it is, and
  # waits for ever for a job's task on a node that is gone for good
  - {after: calm + 23s, docker: {command: service rm job, retry: 1s}}
  # an update whose new task was lost with its node goes on only when there is another one
  - {after: calm + 23s, docker: {command: 'service update --force api', retry: 1s}}
  # the stack itself may have been accepted only now, with its constraint and what always fails
  - {after: calm + 23s, docker: service rm flaky}
  - {after: calm + 24s, docker: {command: 'service update --force --constraint-rm "node.labels.disk == ssd" db', retry: 1s}}
  - {id: last, after: calm + 25s, docker: {command: 'service update --force web', retry: 1s}}
expect:
  - {name: converged, converged: {after: last, within: 90s}}
  # a manager whose disk is damaged stays away, and without it no other can be removed
  - {name: demoted, at_end: "raft.members == 2 || raft.members_reachable < raft.members"}
