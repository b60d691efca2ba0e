# Question: where are tasks placed on an idle swarm?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: a-create-spread
title: Services created on an idle swarm
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 2s, p99: 6s}, listen: 0s, stop: 100ms..500ms}
events:
  - {at: 1s, docker: service create --name web --replicas 6 lab/web:v1}
  - {at: 16s, docker: service create --name api --replicas 4 lab/web:v1}
  - {at: 31s, docker: service create --name batch --replicas 9 lab/web:v1}
  - {at: 46s, docker: service create --name one --replicas 1 lab/web:v1}
until: 60s
expect:
  - {name: one a node, at_end: services.web.max_per_node == 1}
