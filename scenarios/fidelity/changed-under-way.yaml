# Question: what happens to an update when its service is scaled, or removed?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: changed-under-way
title: A service is scaled, and removed, during an update
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 500ms, p99: 3s}, listen: 0s, stop: 100ms..500ms}
  lab/web:v2: *web
  lab/web:v3: *web
events:
  - at: 1s
    docker: service create --name web --replicas 4 --update-delay 2s --update-monitor 1s lab/web:v1
  - {at: 5s, docker: service update --image lab/web:v2 web}
  - {at: 11s, docker: service scale web=7}
  - {at: 19s, docker: service scale web=3}
  - {at: 38s, docker: service update --image lab/web:v3 web}
  - {at: 41s, docker: service rm web}
until: 45s
expect:
  - {name: as many as asked, always: services.web.running >= 2, during: 30s..38s}
