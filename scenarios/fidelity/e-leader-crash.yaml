# Question: how long does leader failover take, and when are the failed leader's tasks replaced?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: e-leader-crash
title: Leader failover after the leader crashes with its containers
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 2s, p99: 6s}, listen: 0s, stop: 100ms..500ms}
events:
  - {at: 1s, docker: service create --name web --replicas 6 lab/web:v1}
  - {id: crash, at: 20s, crash: {target: leader, lose: nothing}}
  - {id: scale, after: crash, docker: {command: --host m2 service scale web=7, retry: 300ms}}
  - {id: boot, after: crash + 90s, restart: m1}
until: 125s
expect:
  - {name: led again, leader_elected: {after: crash, within: 80s}}
  - {name: old leader down, eventually: nodes.m1.status == 'down', after: crash, within: 85s}
  - {name: replaced, converged: {after: crash, within: 89s}}
sweep: {seeds: 1..500, measure: [led again, old leader down, replaced]}
