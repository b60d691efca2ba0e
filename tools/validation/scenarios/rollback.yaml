simswarm: 1
title: A release exits after a second, and is rolled back
begin: converged
cluster: {managers: 1, workers: 1, engine: "28", gossip: true}
stack:
  services:
    web: {image: "shop/web:1", deploy: {replicas: 2, update_config: {failure_action: rollback}}}
images:
  shop/web:1: {pull: 0s}
  shop/web:2: {pull: 0s, exit: {after: 1s, code: 1}}
events:
  - {id: release, at: 2s, update: {service: web, image: "shop/web:2"}}
expect:
  - {name: rollback completed, update: {service: web, state: rollback_completed, after: release, within: 90s}}
