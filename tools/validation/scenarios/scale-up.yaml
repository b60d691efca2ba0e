simswarm: 1
title: One node starts 30 more replicas
begin: converged
cluster: {managers: 1, workers: 0, engine: "28", gossip: true}
stack:
  services:
    web: {image: "shop/web:1", deploy: {replicas: 1}}
images:
  shop/web:1: {pull: 0s}
events:
  - {id: burst, at: 2s, scale: {web: 31}}
expect:
  - {name: converged, converged: {after: burst, within: 90s}}
