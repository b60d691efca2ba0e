# Question: which slots and nodes are added and removed when a service is scaled?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: b-scale-up-down
title: A service scaled up and down
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 2s, p99: 6s}, listen: 0s, stop: 100ms..500ms}
events:
  - {at: 1s, docker: service create --name web --replicas 3 lab/web:v1}
  - {at: 16s, docker: service scale web=8}
  - {at: 31s, docker: service scale web=4}
  - {at: 41s, docker: service scale web=1}
  - {at: 51s, docker: service scale web=5}
until: 66s
expect:
  - {name: as many as asked, at_end: services.web.running == 5}
