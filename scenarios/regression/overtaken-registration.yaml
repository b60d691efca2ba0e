simswarm: 1
name: overtaken-registration
title: An agent's older session request arrives last, and the agent still receives its tasks
seed: 141
cluster: {managers: 3, workers: 2, leader: m1}
events:
  - {at: 1us, drain: m1}
  - {at: 2us, drain: m3}
  - {at: 3us, partition: [[m1]]}
  - {at: 4us, docker: service create --name web --replicas 1 --update-failure-action continue --rollback-failure-action continue app:1}
  - {at: 5s5us, heal: all}
  - {at: 5s6us, partition: [[m1]]}
  - {at: 10s7us, heal: all}
  - {at: 10s8us, activate: m1}
  - {at: 10s9us, activate: m3}
expect:
  - {converged: {after: 14s, within: 30s}}
until: 60s
