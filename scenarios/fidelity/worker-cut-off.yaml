# Question: what happens to a worker's tasks while it is partitioned, and after it reconnects?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: worker-cut-off
title: A worker is partitioned from the swarm, and reconnects
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 500ms, p99: 3s}, listen: 0s, stop: 100ms..500ms}
events:
  - {at: 1s, docker: service create --name web --replicas 6 lab/web:v1}
  - {at: 1500ms, docker: service create --name glob --mode global lab/web:v1}
  - {id: cut, at: 20s, partition: [[w2]]}
  - {at: 45s, heal: all}
until: 62s
expect:
  - {name: noticed, eventually: nodes.w2.status == 'down', after: cut, within: 17s}
