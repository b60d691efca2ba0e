# Question: what do clients see when all managers restart, and when the leader dies?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
# Each flow represents the client on one host, which sent four times as many requests.
simswarm: 1
name: names-manager-faults
title: DNS and requests while all managers restart and the leader crashes
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: {pull: 0s, start: 11s..16s, stop: 100ms..1s, listen: 0s}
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
  - {id: stop, at: 20s, crash: {target: managers, lose: nothing}}
  - {id: start, after: stop + 21s, restart: managers}
  - {id: crash, after: start + 65s, crash: {target: leader, lose: nothing}}
until: 133s
expect:
  - {name: no request fails before, availability: {service: web, failed_requests: 0, during: 18s..19900ms}}
