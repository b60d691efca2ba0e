# Question: what still works when two of three managers are down, and when does the swarm recover?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: quorum-lost
title: Two of three managers crash, and recover one at a time
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 500ms, p99: 3s}, listen: 0s, stop: 100ms..500ms}
events:
  - {at: 1s, docker: service create --name web --replicas 6 lab/web:v1}
  - {at: 18s, crash: {target: m2, lose: nothing}}
  - {at: 18100ms, crash: {target: m3, lose: nothing}}
  - {id: back, at: 43s, restart: m2}
  - {id: scale, at: 45s, docker: {command: --host m1 service scale web=8, retry: 300ms}}
  - {id: whole, when: services.web.running == 8, note: all is well again}
  - {after: whole + 48s, restart: m3}
until: 170s
expect:
  - {name: led again, leader_elected: {after: back, within: 44s}}
