# Question: what does `systemctl restart docker` cost on a worker, and on the only manager?
# The expectations also held on Docker Engine 28; `simswarm validate` repeats that comparison.
simswarm: 1
name: engine-restarts
title: Graceful engine restart on a worker, then on the only manager
cluster: {managers: 1, workers: 2, engine: "28"}
images:
  lab/web:v1: {pull: 0s, start: {p50: 500ms, p99: 3s}, listen: 0s, sigterm: finish}
events:
  - {at: 1s, docker: network create -d overlay front}
  - {at: 2s, docker: service create --name web --replicas 3 --network front lab/web:v1}
  - {at: 2s, docker: service create --name agent --mode global lab/web:v1}
  - {id: worker, at: 15s, crash: {target: w1, graceful: true}, for: 6s}
  - {id: manager, at: 45s, crash: {target: m1, graceful: true}, for: 6s}
  - {id: worker-back, when: services.agent.failed == 1, note: w1 has reported its tasks}
  - {id: manager-back, when: services.agent.failed == 2, note: m1 has reported its tasks}
until: 80s
expect:
  - {name: no container is kept, at_end: "services.agent.last_error.contains('No such container')"}
  - {name: after the worker, converged: {after: worker-back, within: 20s, stable: 0s}}
  - {name: after the manager, converged: {after: manager-back, within: 25s, stable: 0s}}
  - {name: never down, never: "nodes.w1.status == 'down' || nodes.w2.status == 'down'"}
