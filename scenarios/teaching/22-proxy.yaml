simswarm: 1
name: proxy
title: Requests through a proxy, without the routing mesh
question: What do an update and a crash cost if a proxy on every node finds the tasks by DNS?
begin: converged
cluster: {managers: 1, workers: 2}
stack:
  services:
    proxy:
      image: shop/proxy:1
      ports: [{target: 80, published: 80, mode: host}]
      deploy: {mode: global, endpoint_mode: dnsrr}
    web:
      image: shop/web:1
      healthcheck: {test: [CMD, ready], interval: 3s}
      deploy:
        replicas: 2
        endpoint_mode: dnsrr
        placement: {constraints: [node.role == worker]}
        update_config: {order: start-first}
traffic:
  - {name: customers, to: web, through: proxy, via: host, rate: 10/s, timeout: 2s}
events:
  - {id: update, at: 2s, update: {service: web, image: shop/web:2}}
  - {id: crash, at: 30s, crash: w1}
expect:
  - {update: {service: web, state: completed, after: update, within: 28s}}
  - {name: the update loses no request, availability: {flow: customers, failed_requests: 0, during: 0s..29s}}
  - {name: the crash loses some, eventually: flows.customers.failed_requests >= 10, after: crash, within: 10s}
  - {name: but fewer than 100, availability: {flow: customers, failed_requests: 100, during: crash..crash + 20s}}
  - {name: and none after 20 s, availability: {flow: customers, failed_requests: 0, during: crash + 20s..crash + 30s}}
look_for: >-
  The update loses nothing: a new task enters DNS only when it is healthy, and an old one leaves DNS 2 s before it is
  stopped. The crash loses requests in two places. The load balancer in front sends to the dead node until three
  checks have failed, and the other proxies get its task's address from DNS until gossip has declared the node dead.
  No virtual IP is involved, so Docker's own swarm can run this on a kernel without IPVS.
