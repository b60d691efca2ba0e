# moby/swarmkit#3001: two nodes are ready, but the one without the task refuses connections to the published port
# The report describes this symptom but not its cause. Here the cause is a firewall that blocks port 7946.
# Each node declares the other dead and removes its tasks from service discovery. The managers use port 2377
# and are unaffected. With a third node that reaches both, gossip would bypass the firewall.
# Workaround: open port 7946 for both TCP and UDP.
simswarm: 1
name: blocked-gossip-port
title: A firewall blocks the gossip port between two nodes
cluster: {managers: 1, workers: 1, engine: "20.10"}
stack:
  services:
    web:
      image: shop/web:1
      ports: ["8080:80"]
      deploy: {placement: {constraints: [node.role == manager]}}
traffic:
  - {to: web, rate: 10/s, entry: w1}
events:
  - {id: firewall, at: 20s, link: {from: m1, to: w1, loss: 100%, only: gossip}, for: 40s}
expect:
  - {name: managers see nothing, always: nodes.w1.status == "ready" && services.web.running == 1, during: firewall}
  - {name: old entries last a few seconds, availability: {service: web, failed_requests: 0, during: 10s..firewall + 4s}}
  - {name: then w1 refuses all requests, eventually: services.web.failed_requests > 300, after: firewall, within: 40s}
  - {name: it recovers by itself, availability: {service: web, failed_requests: 0, during: firewall + 90s..firewall + 100s}}
