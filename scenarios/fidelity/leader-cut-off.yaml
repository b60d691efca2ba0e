# Question: how long does leader failover take when the old leader is partitioned but still running?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: leader-cut-off
title: The leader is partitioned, and rejoins under a new leader
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 500ms, p99: 3s}, listen: 0s, stop: 100ms..500ms}
events:
  - {at: 1s, docker: service create --name web --replicas 6 lab/web:v1}
  - {id: cut, at: 18s, partition: [[m1]]}
  - {at: 48s, docker: {command: --host m2 service scale web=7, retry: 300ms}}
  - {at: 83s, heal: all}
until: 103s
expect:
  - {name: led again, eventually: raft.leader != 'm1', after: cut, within: 64s}
