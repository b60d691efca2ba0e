# Question: how does a new update affect an update in progress?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: updates-overtake
title: Updates and rollbacks issued while another is in progress
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 500ms, p99: 3s}, listen: 0s, stop: 100ms..500ms}
  lab/web:v2: *web
  lab/web:v3: *web
events:
  - at: 1s
    docker: service create --name web --replicas 6 --update-parallelism 2 --update-delay 3s
      --update-monitor 2s lab/web:v1
  - {at: 5s, docker: service update --image lab/web:v2 web}
  - {at: 9s, docker: service update --image lab/web:v3 web}
  - {at: 33s, docker: service rollback web}
  - {at: 57s, docker: service rollback web}
  - {at: 59100ms, docker: service update --image lab/web:v1 --update-parallelism 0 web}
  - {at: 71200ms, docker: service scale web=2}
  - at: 71300ms
    docker: service update --image lab/web:v2 --update-max-failure-ratio 0.5
      --update-parallelism 1 --replicas 4 web
until: 98s
expect:
  - {name: as many as asked, at_end: services.web.running == 4}
