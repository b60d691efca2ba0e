# Question: what do clients see when a worker is cut off, and when one dies?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
# Each flow represents the client on one host, which sent four times as many requests.
simswarm: 1
name: names-worker-faults
title: DNS and requests while one worker is partitioned and another crashes
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: {pull: 0s, start: 5s..13s, stop: 100ms..1s, listen: 0s}
traffic:
  - &client {to: web, rate: 100/m, via: dnsrr, from: m1, timeout: 1s}
  - {<<: *client, from: m2}
  - {<<: *client, from: m3}
  - {<<: *client, from: w1}
  - {<<: *client, from: w2}
  - {<<: *client, from: w3}
events:
  - {at: 0s, docker: network create -d overlay --attachable appnet}
  - {at: 1s, docker: service create --name web --replicas 6 --network appnet --endpoint-mode dnsrr lab/web:v1}
  - {id: cut, at: 20s, partition: [[w2]], for: 25s}
  - {id: crash, after: cut + 50s, crash: {target: w3, lose: nothing}}
  - {after: crash + 26s, restart: w3}
until: 112s
expect:
  - {name: no request fails before, availability: {service: web, failed_requests: 0, during: 18s..19900ms}}
