# Question: which tasks stay pending when a host port is in use on every node, and can a start-first update proceed?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: host-ports
title: More tasks than free host ports, and a blocked start-first update
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 500ms, p99: 3s}, listen: 0s, stop: 100ms..500ms}
  lab/web:v2: *web
  lab/web:v3: *web
events:
  - at: 1s
    docker: service create --name web --replicas 7 --publish mode=host,published=8080,target=80
      --update-monitor 1s lab/web:v1
  - {at: 7s, docker: service scale web=6}
  - {at: 10s, docker: service update --image lab/web:v2 web}
  - {at: 47s, docker: service update --image lab/web:v3 --update-order start-first web}
  - {at: 57s, docker: service rollback web}
until: 72s
expect:
  - {name: one on every node, at_end: services.web.running == 6}
