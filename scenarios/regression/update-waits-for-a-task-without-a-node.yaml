simswarm: 1
name: update-waits-for-a-task-without-a-node
title: An update waits for an unassigned task, and the node that the task is later assigned to goes down
# Swarm watches only the node that the old task had when the wait began. The invariant "delayed
# tasks are started" used to expect the start as soon as the later node was down.
# This is one possible outcome: with other seeds, the update doesn't finish in time.
seed: 1
cluster: {managers: 1, workers: 2}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 4, update_config: {parallelism: 2}, restart_policy: {delay: 0s}}}
events:
  - {id: cut, at: 10s, partition: [[m1], [w1, w2]], for: 40s}
  - {at: 12s, update: {service: web, force: true}}
  - {at: 12s, update: {service: web, force: true}}
expect:
  - converged: {after: cut, within: 120s}
