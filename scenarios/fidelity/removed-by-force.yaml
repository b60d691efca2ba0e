# Question: what happens to the tasks of a running node that is forcibly removed?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: removed-by-force
title: Forced removal of a running worker and of a worker that is down
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 500ms, p99: 3s}, listen: 0s, stop: 100ms..500ms}
events:
  - {at: 1s, docker: service create --name web --replicas 6 lab/web:v1}
  - {at: 1500ms, docker: service create --name glob --mode global lab/web:v1}
  - {at: 8s, docker: node rm w3, may_fail: true}
  - {at: 8100ms, docker: node rm --force w3}
  - {at: 23s, crash: {target: w2, lose: nothing}}
  - {at: 26s, docker: node rm --force w2}
until: 38s
expect:
  - {name: replaced, at_end: services.web.running == 6}
