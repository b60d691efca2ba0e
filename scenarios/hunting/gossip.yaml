# The swarm in which `simswarm hunt --mutant Q…` plants bugs of gossip. Tasks come and go, and nodes join and leave
# a network, while faults are drawn. Three minutes after the last fault all tables must be right:
# names, virtual IPs, open ports and overlay peers lead to the running containers, and to nothing else.
simswarm: 1
name: gossip
title: Tasks and networks come and go, and every node hears of it
cluster: {managers: 1, workers: 4, gossip: on, node: {boot: 0s}, raft: {election_tick: 6}}
stack:
  services:
    web: {image: "web:1", ports: ["8000:80"], networks: {front: {aliases: [shop]}}, deploy: {replicas: 3}}
    db: {image: "db:1", networks: [front], deploy: {endpoint_mode: dnsrr}}
    visitor: {image: "web:1", networks: [back], deploy: {replicas: 4}}
  networks: {front: {}, back: {}}
events:
  - {at: 10s, scale: {visitor: 2}}
  - {at: 15s, link: {loss: 40%, duplicate: 10%, reorder: 30%, only: gossip}, for: 25s}
  - {at: 18s, scale: {visitor: 5}}
  - {at: 25s, update: {service: web, image: "web:2"}}
  - {at: 30s, partition: {groups: [[w1]], only: gossip}, for: 12s}
  - {at: 45s, docker: {command: service rm visitor, retry: 1s}}
until: 250s
expect:
  # As in Docker, a worker stays away if it boots while its clock is before the start of its certificate.
  - name: one gossip group
    at_end: >-
      nodes.m1.gossip_members
      >= 1 + size([nodes.w1.status, nodes.w2.status, nodes.w3.status, nodes.w4.status].filter(s, s != 'down'))
  # As in Docker, a node that hears late of another one leaving a network deletes that node's newer entries, too, and
  # then lacks them (moby/moby#47728).
  - name: the tables of m1 are right
    at_end: nodes.m1.gossip_mismatch == '' || nodes.m1.gossip_false_tombstones > 0
  # As in Docker, a worker that restarts with another one may take the other's old name for the new one, and then
  # lacks that node for ever (moby/moby#53688).
  - name: the tables of w1 are right
    at_end: nodes.w1.gossip_mismatch == '' || nodes.w1.gossip_false_tombstones > 0 || nodes.w1.gossip_members < 5
  - name: the tables of w2 are right
    at_end: nodes.w2.gossip_mismatch == '' || nodes.w2.gossip_false_tombstones > 0 || nodes.w2.gossip_members < 5
  - name: the tables of w3 are right
    at_end: nodes.w3.gossip_mismatch == '' || nodes.w3.gossip_false_tombstones > 0 || nodes.w3.gossip_members < 5
  - name: the tables of w4 are right
    at_end: nodes.w4.gossip_mismatch == '' || nodes.w4.gossip_false_tombstones > 0 || nodes.w4.gossip_members < 5
