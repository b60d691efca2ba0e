simswarm: 1
name: noisy-network
title: The swarm stays stable on a lossy network
question: Does a swarm stay stable when every link loses and delays messages for three minutes?
stack: ./docker-stack.yml
cluster: {managers: 5, workers: 10, leader: m1, nodes: {w1: {labels: {disk: ssd}}}}
events:
  - {id: noise, at: 30s, link: {from: managers, to: all, loss: 5%, latency: 80ms, jitter: 60ms, reorder: 1%}, for: 3m}
  - {id: deaf, at: 60s, link: {from: m2, to: leader, loss: 100%, oneway: true}, for: 20s}
  - {id: grow, at: 150s, scale: {web: 9}}
expect:
  - {name: few elections, raft: {leader_changes: 2, during: noise}}
  - {name: work goes on, running: {service: web, exactly: 9, after: grow, within: 30s}}
  - {name: calm afterwards, converged: {after: noise + 3m, within: 60s}}
  - {name: web stays up, availability: {service: web, min: 60%, max_downtime: 0s, during: noise}}
look_for: >-
  The underlying streams retransmit lost heartbeats, so packet loss turns into delay. With Swarm's long
  timeouts, that causes no election. The one-way cut does: TCP stalls in both directions, so m2 misses the leader's
  heartbeats, and its higher term deposes the leader when the cut ends. Compare `--set events.noise.link.loss=40%`.
