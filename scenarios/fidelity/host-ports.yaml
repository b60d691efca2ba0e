# Question: what waits when every node's port is taken, and what can't start first?
# The same was done to a real swarm of six nodes on one busy machine; images: holds the times of its containers.
simswarm: 1
name: host-ports
title: More tasks than ports of nodes, and an update that can't start first
cluster: {managers: 3, workers: 3, engine: "20.10"}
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
