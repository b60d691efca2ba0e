# moby/moby#24103: "automatically re-balance tasks when a new node joins"
# Swarm never moves a healthy task. A worker that recovers from an outage has no tasks until new ones are
# created, for example by a forced update or by scaling.
simswarm: 1
name: no-rebalance
title: A recovered worker stays idle because Swarm doesn't rebalance
cluster: {managers: 1, workers: 3, engine: "20.10"}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 9, placement: {constraints: [node.role == worker]}, update_config: {parallelism: 3, monitor: 2s}}}
events:
  - {id: away, at: 20s, crash: w3, for: 60s}
  - {id: forced, at: 3m, docker: service update --force web}
expect:
  - {name: the others take its tasks, eventually: "nodes.w1.tasks + nodes.w2.tasks == 9", after: away, within: 40s}
  - {name: it stays idle for minutes, always: "nodes.w3.tasks == 0", during: 90s..180s}
  - {name: a forced update spreads again, spread: {service: web, by: node, max_difference: 3, after: forced, within: 60s}}
  - {name: three on each, eventually: "nodes.w1.tasks == 3 && nodes.w2.tasks == 3 && nodes.w3.tasks == 3", after: forced, within: 90s}
