simswarm: 1
title: The worker with the only replica is cut off for 9 s
begin: converged
cluster: {managers: 1, workers: 2, engine: "28", gossip: true}
stack:
  services:
    client:
      image: shop/client:1
      deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.role == manager]}}
    db:
      image: shop/db:1
      deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.hostname == w2]}}
images:
  shop/client:1: {pull: 0s}
  shop/db:1: {pull: 0s}
traffic:
  - {name: calls, to: db, via: dnsrr, from: client, rate: 5/s, timeout: 2s}
events:
  - {id: cut, at: 2s, partition: [[w2]], for: 9s}
expect:
  - {name: downtime, availability: {flow: calls, max_downtime: 60s, during: cut..cut + 45s}}
  - {name: failed requests, availability: {flow: calls, failed_requests: 1000, during: cut..cut + 45s}}
