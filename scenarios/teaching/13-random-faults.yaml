simswarm: 1
name: random-faults
title: Random fault injection that preserves quorum
question: >-
  Does a service survive two minutes of random faults, as long as a majority of the managers stays healthy?
stack: ./docker-stack.yml
cluster: {managers: 5, workers: 6, leader: m1, zones: [a, b, c], nodes: {w1: {labels: {disk: ssd}}}}
nemesis:
  between: 20s..140s
  every: 3s..12s
  pick: [crash, pause, slow, partition, link, disk, clock]
  for: 2s..20s
  keep_quorum: true
expect:
  - {name: calm afterwards, converged: {after: nemesis, within: 2m}}
  - {name: somebody leads, leader_elected: {after: nemesis, within: 30s}}
  - {name: nothing committed is lost, raft: {committed_lost: 0}}
sweep: {seeds: 1..200, measure: [converged, leader_changes]}
look_for: >-
  The seed determines every fault, and each run uses a few kinds of fault. Afterwards the swarm recovers
  automatically. Try `--seed 2`, then `simswarm sweep` for many seeds, then `--set nemesis.keep_quorum=false`.
