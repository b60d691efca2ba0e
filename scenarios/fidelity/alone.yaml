# Question: what is the cost of recovering with only one of three managers?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: alone
title: Two of three managers are lost; the third forces a new cluster
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 500ms, p99: 3s}, listen: 0s, stop: 100ms..500ms}
events:
  - {at: 1s, docker: service create --name web --replicas 6 lab/web:v1}
  - {at: 18s, crash: {target: m1, lose: nothing}}
  - {at: 18100ms, crash: {target: m3, lose: nothing}}
  - {id: alone, at: 30s, docker: --host m2 swarm init --force-new-cluster}
until: 87s
expect:
  - {name: replaced, converged: {after: alone, within: 50s}}
