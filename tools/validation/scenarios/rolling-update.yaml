simswarm: 1
title: Four replicas with a health check are updated, one at a time
begin: converged
cluster: {managers: 1, workers: 1, engine: "28", gossip: true}
stack:
  services:
    web:
      image: shop/web:1
      healthcheck: {test: [CMD, ready], interval: 3s}
      deploy: {replicas: 4}
images:
  shop/web:1: {pull: 0s}
  shop/web:2: {pull: 0s}
events:
  - {id: release, at: 2s, update: {service: web, image: "shop/web:2"}}
expect:
  - {name: update completed, update: {service: web, state: completed, after: release, within: 90s}}
