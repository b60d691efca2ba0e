# Question: how long does a swarm take to notice that a worker died, and to replace its tasks?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: c-worker-crash
title: A worker dies with all its containers, and comes back
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 2s, p99: 6s}, listen: 0s, stop: 100ms..500ms}
events:
  - {at: 1s, docker: service create --name web --replicas 6 lab/web:v1}
  - {at: 1500ms, docker: service create --name glob --mode global lab/web:v1}
  - {id: crash, at: 20s, crash: {target: w2, lose: nothing}}
  - {id: boot, after: crash + 35s, restart: w2}
until: 75s
expect:
  - {name: noticed, eventually: nodes.w2.status == 'down', after: crash, within: 17s}
  - {name: replaced, converged: {after: crash, within: 34s}}
sweep: {seeds: 1..500, measure: [noticed, replaced]}
