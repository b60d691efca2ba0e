simswarm: 1
name: random-faults
title: Anything may break, but never the majority
question: >-
  Does a service survive two minutes in which anything may break, as long as a majority of the managers stays
  whole?
stack: ./docker-stack.yml
cluster: {managers: 5, workers: 6, zones: [a, b, c], nodes: {w1: {labels: {disk: ssd}}}}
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
  Every fault is drawn from the seed, a few kinds in each run; afterwards the swarm recovers by itself. Try
  `--seed 2`, then `simswarm sweep` for all of them, then `--set nemesis.keep_quorum=false`.
