# hashicorp/consul#1212: "Node health flapping - EC2"
# Gossip to and from w1 takes seconds, as on an overloaded host. Its probes time out, so it suspects healthy
# nodes. With Lifeguard, an unconfirmed suspicion lasts 24 s, which is long enough to refute it. Compare with
# `slow-node-without-lifeguard`. The other nodes do declare w1 dead, so for a while their responses can't be
# routed back to it.
simswarm: 1
name: slow-node
title: With Lifeguard a slow node declares no healthy node dead
begin: converged
cluster: {managers: 1, workers: 5, engine: "20.10"}
stack:
  services:
    web:
      image: shop/web:1
      ports: ["8080:80"]
      deploy: {replicas: 3, placement: {constraints: [node.hostname != w1]}}
traffic:
  - {name: customers, to: web, rate: 10/s}
events:
  - {id: slow, at: 10s, link: {from: w1, latency: 3s, only: gossip}, for: 40s}
until: 70s
expect:
  - name: no healthy node is declared dead
    always: nodes.m1.gossip_deaths + nodes.w2.gossip_deaths + nodes.w3.gossip_deaths + nodes.w4.gossip_deaths + nodes.w5.gossip_deaths == 0
  - {name: no request is refused, always: "flows.customers.errors['connection refused'] == 0"}
