# Question: what happens while the only manager is down, and how soon are all replicas running again?
# The expectations also held on Docker Engine 28; `simswarm validate` repeats that comparison.
simswarm: 1
name: one-manager
title: The only manager loses power, and a container exits during the outage
cluster: {managers: 1, workers: 2, engine: "28", node: {boot: 5s}}
images:
  lab/web:v1: {pull: 0s, listen: 0s, sigterm: finish}
events:
  - {at: 1s, docker: network create -d overlay front}
  - {at: 2s, docker: service create --name web --replicas 3 --network front lab/web:v1}
  - {id: crash, at: 15s, crash: m1}
  - {at: 18s, container: {target: web.w1, exit: 1}}
  - {id: boot, at: 25s, restart: m1}
  - {id: scale, at: 55s, docker: service scale web=4}
until: 70s
expect:
  - {name: leads again, leader_elected: {after: boot, within: 10s}}
  - {name: replaced, converged: {after: boot, within: 29s, stable: 0s}}
  - {name: scaled, running: {service: web, exactly: 4, after: scale, within: 14s}}
  - {name: all ready, at_end: "nodes.w1.status == 'ready' && nodes.w2.status == 'ready'"}
