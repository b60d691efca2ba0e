# The swarm in which `simswarm hunt --mutant Q…` plants bugs of gossip. Tasks come and go, and nodes join and leave
# a network, while faults are drawn. Three minutes after the last fault all tables must be right.
simswarm: 1
name: gossip
title: Tasks and networks come and go, and every node hears of it
cluster: {managers: 1, workers: 4, gossip: on, raft: {election_tick: 6}}
stack:
  services:
    web: {image: "web:1", ports: ["8000:80"], deploy: {replicas: 3}}
    visitor: {image: "web:1", networks: [back], deploy: {replicas: 4}}
  networks: {back: {}}
events:
  - {at: 10s, scale: {visitor: 2}}
  - {at: 15s, link: {loss: 40%, duplicate: 10%, reorder: 30%, only: gossip}, for: 25s}
  - {at: 18s, scale: {visitor: 5}}
  - {at: 25s, update: {service: web, image: "web:2"}}
  - {at: 30s, partition: {groups: [[w1]], only: gossip}, for: 12s}
  - {at: 45s, docker: {command: service rm visitor, retry: 1s}}
until: 250s
expect:
  - name: one gossip group
    at_end: nodes.m1.gossip_members == 5
  - name: all tables are right
    at_end: >-
      [nodes.m1.gossip_tasks, nodes.w1.gossip_tasks, nodes.w2.gossip_tasks, nodes.w3.gossip_tasks, nodes.w4.gossip_tasks]
      .all(listed, listed == services.web.healthy)
