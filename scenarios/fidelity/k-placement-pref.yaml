# Question: what does a preference for zones change, where zones have three, two and one nodes?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: k-placement-pref
title: Tasks spread over zones of different sizes
cluster:
  leader: m1
  engine: "20.10"
  managers: 3
  workers: 3
  nodes:
    m1: {labels: {zone: z1}}
    m2: {labels: {zone: z1}}
    m3: {labels: {zone: z1}}
    w1: {labels: {zone: z2}}
    w2: {labels: {zone: z2}}
    w3: {labels: {zone: z3}}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 2s, p99: 6s}, listen: 0s, stop: 100ms..900ms}
events:
  - {at: 1s, docker: service create --name p9 --replicas 9 --placement-pref spread=node.labels.zone lab/web:v1}
  - {at: 16s, docker: service rm p9}
  - {at: 21s, docker: service create --name p10 --replicas 10 --placement-pref spread=node.labels.zone lab/web:v1}
  - {at: 36s, docker: service rm p10}
  - {at: 41s, docker: service create --name p3 --replicas 3 --placement-pref spread=node.labels.zone lab/web:v1}
  - {at: 56s, docker: service rm p3}
  - {at: 61s, docker: service create --name plain --replicas 9 lab/web:v1}
  - {at: 76s, docker: service rm plain}
  - {at: 81s, docker: service create --name inc --replicas 3 --placement-pref spread=node.labels.zone lab/web:v1}
  - {at: 96s, docker: service scale inc=9}
  - {at: 111s, docker: service scale inc=4}
  - {at: 121s, docker: service rm inc}
  - {at: 126s, docker: node update --label-rm zone w2}
  - {at: 127s, docker: service create --name unl --replicas 8 --placement-pref spread=node.labels.zone lab/web:v1}
until: 142s
expect:
  - {name: all placed, at_end: services.unl.running == 8}
