# Question: what do clients see when a container is stopped directly on its host, bypassing Swarm?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
# The service `client` represents the containers, one per host, that made the DNS lookups and requests there.
simswarm: 1
name: nd-names-stop
title: Containers are stopped and killed on their host
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/client:v1: {pull: 0s}
  lab/web:v1: &web {pull: 0s, start: {p50: 1s, p99: 4s}, stop: 30ms..300ms, listen: 0s}
  lab/deaf:v1: {<<: *web, sigterm: ignore}
traffic:
  - {to: web, rate: 40/s, via: dnsrr, from: client, timeout: 1s}
  - {to: deaf, rate: 40/s, via: dnsrr, from: client, timeout: 1s}
events:
  - {at: 0s, docker: network create -d overlay --attachable appnet}
  - {at: 1s, docker: service create --name client --mode global --network appnet lab/client:v1}
  - {at: 4s, docker: service create --name web --replicas 3 --network appnet --endpoint-mode dnsrr --constraint node.role==worker lab/web:v1}
  - {at: 9s, docker: service create --name deaf --replicas 3 --network appnet --endpoint-mode dnsrr --constraint node.role==worker lab/deaf:v1}
  - {at: 16s, container: {target: web.2, exit: 0}}
  - {at: 30s, container: {target: deaf.2, exit: 137}}
  - {at: 44s, container: {target: deaf.2, exit: 137}}
  - {at: 58s, docker: service scale deaf=1}
until: 76s
expect:
  - {name: as many as asked, at_end: services.deaf.running == 1}
