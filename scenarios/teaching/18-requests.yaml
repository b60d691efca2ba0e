simswarm: 1
name: requests
title: Failed requests during an update and a node crash
question: Do clients notice when a service is updated, or when one of its nodes crashes?
begin: converged
cluster: {managers: 3, workers: 3}
stack:
  services:
    web:
      image: shop/web:1
      ports: ["8080:80"]
      deploy: {replicas: 4, placement: {constraints: [node.role == worker]}}
images:
  shop/web:1: {listen: 2s}
  shop/web:2: {listen: 2s}
traffic:
  - {name: customers, to: web, rate: 40/s}
events:
  - {id: update, at: 30s, update: {service: web, image: shop/web:2}}
  - {id: crash, after: update + 60s, crash: w1}
expect:
  - {converged: {service: web, after: update, within: 50s}}
  - {name: the update loses few requests, availability: {flow: customers, failed_requests: 5%, during: update..crash}}
  - {name: the crash is soon noticed, availability: {flow: customers, failed_requests: 250, during: crash..end}}
look_for: >-
  The update loses requests although three of four tasks always run: a new container is in service discovery
  from its start, but listens only 2 s later. A health check prevents that. After the crash, requests fail
  until gossip has declared the node dead and the load balancer in front has dropped it. The managers take
  longer, and the replacement loses requests again until it listens.
