simswarm: 1
name: fragmentation
title: Spreading tasks fragments the free memory
question: The swarm has 5 GB of free memory. Why does a task of 1.5 GB stay pending?
cluster: {managers: 1, workers: 3, node: {memory: 2g}}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 4, resources: {reservations: {memory: 750m}}}}
    large: {image: "large:1", deploy: {replicas: 0, resources: {reservations: {memory: 1500m}}}}
events:
  - {id: arrival, at: 20s, scale: {large: 1}}
  - {id: failure, at: 40s, crash: w1}
until: 90s
expect:
  - {name: the large task stays pending, always: "services.large.pending == 1", during: 22s..40s}
  - {name: three web tasks keep running, running: {service: web, at_least: 3, during: 15s..90s}}
look_for: >-
  Swarm's strategy, spread, puts one web task on each node. No node has room for the large task, but a crash
  stops only one web task. With --set cluster.strategy=binpack, both expectations fail: the large task runs,
  but the crash stops two web tasks. A strategy trades utilization against availability.
