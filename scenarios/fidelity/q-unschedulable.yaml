# Question: how are unschedulable tasks reported, and what happens when capacity becomes available?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: q-unschedulable
title: Tasks that no node can run
cluster:
  leader: m1
  engine: "20.10"
  managers: 3
  workers: 3
  nodes:
    m1: &small {cpus: 2, memory: 8g}
    m2: *small
    m3: *small
    w1: *small
    w2: *small
    w3: *small
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 2s, p99: 6s}, listen: 0s, stop: 100ms..500ms}
events:
  - {at: 1s, docker: service create --name maxone --replicas 8 --replicas-max-per-node 1 lab/web:v1}
  - {at: 16s, docker: node update --availability drain w3}
  - {at: 26s, docker: node update --availability active w3}
  - {at: 36s, docker: service create --name mem --replicas 1 --reserve-memory 100G lab/web:v1}
  - {at: 40s, docker: service create --name cpu --replicas 8 --reserve-cpu 1.5 lab/web:v1}
  - {at: 55s, docker: service create --name mix --replicas 1 --reserve-cpu 1 --constraint node.role==worker lab/web:v1}
  - {at: 59s, docker: service scale cpu=2}
  - {at: 74s, docker: service update --reserve-memory 10M mem}
  - {at: 76s, docker: service create --name gen --replicas 1 --generic-resource gpu=1 lab/web:v1, may_fail: true}
until: 80s
expect:
  - {name: room was used, at_end: services.mem.running == 1}
