# Question: does Engine 29 replace the tasks of a dead worker as 20.10 does?
# Also recorded on six nodes with a build of Engine 29.8; `images` has the container timings measured there.
simswarm: 1
name: v29-worker-crash
title: A worker with Engine 29 dies, and comes back
cluster: {managers: 3, workers: 3, leader: m1, engine: "29.8"}
images:
  lab/web:v1: {pull: 0s, start: {p50: 1s, p99: 4s}, listen: 0s, stop: 30ms..300ms}
events:
  - {at: 0s, docker: service create --name web --replicas 6 lab/web:v1}
  - {at: 130ms, docker: service create --name glob --mode global lab/web:v1}
  - {id: crash, at: 10s, crash: {target: w2, lose: nothing}}
  - {after: crash + 28s, restart: w2}
until: 46s
expect:
  - {name: noticed, eventually: nodes.w2.status == 'down', after: crash, within: 17s}
