# Question: do the nodes learn a new service's names after all managers have restarted?
# Also recorded on six nodes with a build of Engine 29.8; `images` has the container timings measured there.
# Each flow represents the client on one host, which sent four times as many requests.
simswarm: 1
name: v29-names-managers-restart
title: DNS and requests while all managers with Engine 29 restart
cluster: {managers: 3, workers: 3, leader: m1, engine: "29.8", node: {boot: 2s}}
images:
  lab/web:v1: {pull: 0s, start: {p50: 1s, p99: 4s}, listen: 0s, stop: 30ms..300ms}
traffic:
  - &client {to: web, rate: 100/m, via: dnsrr, from: m1, timeout: 1s}
  - {<<: *client, from: m2}
  - {<<: *client, from: m3}
  - {<<: *client, from: w1}
  - {<<: *client, from: w2}
  - {<<: *client, from: w3}
  - {to: late, rate: 10/s, via: dnsrr, from: w1, timeout: 1s}
events:
  - {at: 0s, docker: network create -d overlay --attachable appnet}
  - {at: 3s, docker: service create --name web --replicas 3 --network appnet --endpoint-mode dnsrr --constraint node.role==worker lab/web:v1}
  - {id: stop, at: 10s, crash: {target: managers, lose: nothing}}
  - {after: stop + 100ms, restart: managers}
  - {at: 36s, docker: service create --name late --replicas 6 --network appnet --endpoint-mode dnsrr lab/web:v1}
until: 48s
expect:
  - {name: as many as asked, at_end: services.late.running == 6}
