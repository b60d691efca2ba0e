simswarm: 1
title: A worker with two of six replicas is drained
begin: converged
cluster: {managers: 1, workers: 2, engine: "28", gossip: true}
stack:
  services:
    web: {image: "shop/web:1", deploy: {replicas: 6}}
images:
  shop/web:1: {pull: 0s}
events:
  - {id: drain, at: 2s, drain: w2}
expect:
  - {name: converged, converged: {after: drain, within: 60s}}
