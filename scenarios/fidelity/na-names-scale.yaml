# Question: when do clients see the addresses of tasks come and go?
# The same was done to a real swarm of six nodes on one busy machine; images: holds the times of its containers.
# The service `client` stands for the containers that looked names up and sent requests there, one on each host.
simswarm: 1
name: na-names-scale
title: Names follow a service from 3 to 6 to 2 tasks
cluster: {managers: 3, workers: 3, engine: "20.10"}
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
