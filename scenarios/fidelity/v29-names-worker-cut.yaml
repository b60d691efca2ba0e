# Question: how soon are names right again after a partition, if gossip remembers failed nodes?
# Also recorded on six nodes with a build of Engine 29.8; `images` has the container timings measured there.
# Each flow represents the client on one host, which sent four times as many requests.
simswarm: 1
name: v29-names-worker-cut
title: DNS and requests while a worker with Engine 29 is partitioned
cluster: {managers: 3, workers: 3, leader: m1, engine: "29.8"}
images:
  lab/web:v1: {pull: 0s, start: {p50: 1s, p99: 4s}, listen: 0s, stop: 30ms..300ms}
traffic:
  - &client {to: web, rate: 100/m, via: dnsrr, from: m1, timeout: 1s}
  - {<<: *client, from: m2}
  - {<<: *client, from: m3}
  - {<<: *client, from: w1}
  - {<<: *client, from: w2}
  - {<<: *client, from: w3}
events:
  - {at: 0s, docker: network create -d overlay --attachable appnet}
  - {at: 4s, docker: service create --name web --replicas 6 --network appnet --endpoint-mode dnsrr lab/web:v1}
  - {at: 12s, partition: [[w2]], for: 30s}
until: 69s
expect:
  - {name: as many as asked, at_end: services.web.running == 6}
