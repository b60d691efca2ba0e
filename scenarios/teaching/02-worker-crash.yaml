simswarm: 1
name: worker-crash
title: A worker dies, and its tasks move
question: How long does it take until the tasks of a dead worker run elsewhere, and what takes so long?
stack: ./docker-stack.yml
cluster: {managers: 3, workers: 4, zones: [a, b], nodes: {w1: {labels: {disk: ssd}}}}
events:
  - {id: crash, at: 30s, crash: {target: w3, lose: nothing}}
  - {id: back, after: crash + 60s, restart: w3}
expect:
  - {name: the swarm notices, eventually: "nodes.w3.status == 'down'", after: crash, within: 17s}
  - {name: the tasks move, converged: {after: crash, within: 30s}}
  - {name: web stays up, availability: {service: web, min: 60%, max_downtime: 0s, during: crash..end}}
  - {name: no election is needed, raft: {leader_changes: 0}}
  - {name: nothing moves back, at_end: "nodes.w3.tasks == 0"}
look_for: >-
  The failure is detected only after three missed heartbeats (9 to 16.6 s). The worker's tasks are then
  replaced immediately, but each replacement waits for the restart delay of 5 s.
