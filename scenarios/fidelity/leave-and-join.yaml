# Question: what does a swarm do when a worker leaves, and when it joins again?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: leave-and-join
title: A worker leaves, is removed, and joins again
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 500ms, p99: 3s}, listen: 0s, stop: 100ms..500ms}
events:
  - {at: 1s, docker: service create --name web --replicas 6 lab/web:v1}
  - {at: 1500ms, docker: service create --name glob --mode global lab/web:v1}
  - {id: leave, at: 20s, leave: w3}
  - {id: gone, when: nodes.w3.status == 'down', note: the managers have noticed}
  - {after: gone + 8s, docker: node rm w3}
  - {after: gone + 10s, join: w3}
  - {after: gone + 18s, docker: service scale web=7}
until: 62s
expect:
  - {name: noticed, eventually: nodes.w3.status == 'down', after: leave, within: 17s}
