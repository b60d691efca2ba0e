# Question: in what order does a rolling update stop and start tasks?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: g-rolling-update
title: A rolling update, stop-first and then start-first
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 2s, p99: 6s}, listen: 0s, stop: 100ms..500ms}
  lab/web:v2: *web
events:
  - at: 1s
    docker: service create --name sf --replicas 6 --update-parallelism 1 --update-delay 2s
      --update-monitor 1s --update-order stop-first lab/web:v1
  - {at: 16s, docker: service update --image lab/web:v2 sf}
  - {at: 76s, docker: service rm sf}
  - at: 81s
    docker: service create --name st --replicas 6 --update-parallelism 1 --update-delay 2s
      --update-monitor 1s --update-order start-first lab/web:v1
  - {at: 96s, docker: service update --image lab/web:v2 st}
until: 156s
expect:
  - {name: all new, at_end: "services.st.images['lab/web:v2'] == 6"}
