simswarm: 1
title: The leader of three managers loses power
begin: converged
cluster: {managers: 3, workers: 0, engine: "28", gossip: true}
stack:
  services:
    web: {image: "shop/web:1", deploy: {replicas: 3}}
images:
  shop/web:1: {pull: 0s}
events:
  - {id: crash, at: 2s, crash: leader}
expect:
  - {name: leader elected, leader_elected: {after: crash, within: 60s}}
  - {name: converged, converged: {after: crash, within: 120s}}
