simswarm: 1
name: old-way-to-an-agent
title: A worker reconnects through another manager, and a message sent through the first manager arrives last
seed: 225
cluster: {managers: 3, workers: 2, leader: m1}
events:
  - {at: 10s, partition: [[m2, m3]]}
  - {at: 30s, heal: all}
  - {at: 30s, docker: service create --name api --replicas 4 app:1}
  - {at: 30s, crash: {target: w1, lose: nothing}}
  - {at: 30s, restart: w1}
expect:
  - {converged: {after: 30s, within: 60s}}
until: 2m
