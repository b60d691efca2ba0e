# hashicorp/consul#1212: "Node health flapping - EC2"
# The same as `slow-node`, with plain SWIM. A suspicion lasts 4 s, and the refutation needs 6 s to reach w1. So w1
# declares healthy nodes dead, forgets their tasks, and refuses the requests that enter there.
simswarm: 1
name: slow-node-without-lifeguard
title: Without Lifeguard a slow node declares healthy nodes dead
begin: converged
cluster: {managers: 1, workers: 5, engine: "20.10", lifeguard: off}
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
  - name: healthy nodes are declared dead
    at_end: nodes.m1.gossip_deaths + nodes.w2.gossip_deaths + nodes.w3.gossip_deaths + nodes.w4.gossip_deaths + nodes.w5.gossip_deaths >= 5
  - {name: requests are refused, at_end: "flows.customers.errors['connection refused'] > 0"}
