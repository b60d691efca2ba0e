simswarm: 1
title: A worker stands still for 25 s while it serves requests
begin: converged
cluster: {managers: 1, workers: 2, engine: "28", gossip: true}
stack:
  services:
    client:
      image: shop/client:1
      deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.role == manager]}}
    web:
      image: shop/web:1
      deploy: {replicas: 4, endpoint_mode: dnsrr, placement: {constraints: [node.role == worker]}}
images:
  shop/client:1: {pull: 0s}
  shop/web:1: {pull: 0s}
traffic:
  - {name: calls, to: web, via: dnsrr, from: client, rate: 5/s, timeout: 2s}
events:
  - {id: freeze, at: 2s, freeze: w2, for: 25s}
expect:
  - {name: node down, eventually: nodes.w2.status == 'down', after: freeze, within: 60s}
  - {name: converged, converged: {after: freeze, within: 60s}}
  - {name: failed requests, availability: {flow: calls, failed_requests: 1000, during: freeze..freeze + 40s}}
  - {name: node ready, eventually: "nodes.w2.status == 'ready'", after: freeze + 25s, within: 60s}
