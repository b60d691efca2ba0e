# Question: what happens to tasks and leadership when nodes are promoted and demoted?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: roles-change
title: A worker is promoted, a manager demoted, then the leader
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 500ms, p99: 3s}, listen: 0s, stop: 100ms..500ms}
events:
  - {at: 1s, docker: service create --name web --replicas 6 lab/web:v1}
  - at: 1500ms
    docker: service create --name mgr --mode global --constraint node.role==manager lab/web:v1
  - {at: 6s, docker: node promote w1}
  - {at: 14s, docker: node demote m2}
  - {id: leader, at: 22s, docker: --host m3 node demote m1}
until: 42s
expect:
  - {name: led again, eventually: raft.leader != 'm1', after: leader, within: 2s}
