# Question: which tasks move when a node is drained, and do they return afterwards?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: i-drain-reactivate
title: A node is drained and activated again; another one is paused
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 2s, p99: 6s}, listen: 0s, stop: 100ms..500ms}
  lab/stubborn:v1: {<<: *web, stop: 60s}  # ignores SIGTERM
events:
  - {at: 1s, docker: service create --name web --replicas 6 lab/web:v1}
  - {at: 1500ms, docker: service create --name slow --replicas 6 lab/stubborn:v1}
  - {at: 2s, docker: service create --name glob --mode global lab/web:v1}
  - {at: 17s, docker: node update --availability drain w2}
  - {at: 42s, docker: node update --availability active w2}
  - {at: 57s, docker: service scale web=7}
  - {at: 72s, docker: service update --force web}
  - {at: 120s, docker: node update --availability pause w3}
  - {at: 120100ms, docker: service scale web=12}
until: 135s
expect:
  - {name: as many as asked, at_end: services.web.running == 12}
