# moby/moby#31208: idle connections over an overlay network break after 15 minutes
# The load balancer behind a virtual IP (IPVS) drops a connection after 900 idle seconds without notifying
# either end. The next query on a pooled database connection gets a reset.
# Workaround: `endpoint_mode: dnsrr`, which has no load balancer, or keep-alive packets at a shorter interval.
simswarm: 1
name: idle-connections-break
title: A pooled connection breaks after 15 idle minutes
until: 61m
cluster: {managers: 1, workers: 0, engine: "20.10"}
stack:
  services:
    app: {image: "shop/app:1", networks: [back]}
    db: {image: "postgres:16", networks: [back]}
    busy: {image: "postgres:16", networks: [back]}
    direct: {image: "postgres:16", networks: [back], deploy: {endpoint_mode: dnsrr}}
  networks: {back: {}}
traffic:
  - {to: db, from: app, via: vip, connections: kept, rate: 3/h}
  - {to: busy, from: app, via: vip, connections: kept, rate: 6/h}
  - {to: direct, from: app, via: dnsrr, connections: kept, rate: 3/h}
expect:
  - {name: 20 idle minutes break it, at_end: services.db.broken_connections >= 2}
  - {name: 10 idle minutes don't, availability: {service: busy, broken_connections: 0}}
  - {name: without a virtual IP it lasts, availability: {service: direct, broken_connections: 0}}
