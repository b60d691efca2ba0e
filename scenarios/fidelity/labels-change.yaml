# Question: when are tasks rescheduled after their nodes stop satisfying a constraint?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: labels-change
title: Label changes alter which nodes satisfy a constraint
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 500ms, p99: 3s}, listen: 0s, stop: 100ms..500ms}
events:
  - {at: 1s, docker: node update --label-add disk=ssd w1}
  - {at: 1100ms, docker: node update --label-add disk=ssd w2}
  - at: 1200ms
    docker: service create --name db --replicas 2 --constraint node.labels.disk==ssd lab/web:v1
  - at: 1500ms
    docker: service create --name each --mode global --constraint node.labels.disk==ssd lab/web:v1
  - {at: 5s, docker: node update --label-rm disk w2}
  - {at: 15s, docker: node update --label-add disk=ssd w3}
  - {at: 23s, docker: node update --label-rm disk w1}
  - {at: 24s, docker: node update --label-rm disk w3}
  - {at: 32s, docker: "service update --constraint-rm node.labels.disk==ssd db"}
until: 40s
expect:
  - {name: runs again, at_end: services.db.running == 2}
