# Question: does Engine 29 stop and start tasks in the same order as 20.10?
# Also recorded on six nodes with a build of Engine 29.8; `images` has the container timings measured there.
simswarm: 1
name: v29-rolling-update
title: A rolling update with Engine 29, stop-first and then start-first
cluster: {managers: 3, workers: 3, leader: m1, engine: "29.8"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 700ms, p99: 3s}, listen: 0s, stop: 30ms..300ms}
  lab/web:v2: *web
events:
  - at: 0s
    docker: service create --name sf --replicas 6 --update-parallelism 1 --update-delay 2s
      --update-monitor 1s --update-order stop-first lab/web:v1
  - {at: 8s, docker: service update --image lab/web:v2 sf}
  - {at: 48s, docker: service rm sf}
  - at: 50s
    docker: service create --name st --replicas 6 --update-parallelism 1 --update-delay 2s
      --update-monitor 1s --update-order start-first lab/web:v1
  - {at: 58s, docker: service update --image lab/web:v2 st}
until: 90s
expect:
  - {name: all new, at_end: "services.st.images['lab/web:v2'] == 6"}
