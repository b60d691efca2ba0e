# Question: when do task addresses appear in and disappear from DNS?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
# The service `client` represents the containers, one per host, that made the DNS lookups and requests there.
simswarm: 1
name: na-names-scale
title: DNS records while a service scales from 3 to 6 to 2 tasks
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/client:v1: {pull: 0s}
  lab/web:v1: &web {pull: 0s, start: {p50: 1s, p99: 4s}, stop: 30ms..300ms, listen: 0s}
traffic:
  - {to: web, rate: 40/s, via: dnsrr, from: client, timeout: 1s}
events:
  - {at: 0s, docker: network create -d overlay --attachable appnet}
  - {at: 1s, docker: service create --name client --mode global --network appnet lab/client:v1}
  - {at: 4s, docker: service create --name web --replicas 3 --network appnet --endpoint-mode dnsrr lab/web:v1}
  - {at: 12s, docker: service scale web=6}
  - {at: 21s, docker: service scale web=2}
until: 31s
expect:
  - {name: as many as asked, at_end: services.web.running == 2}
