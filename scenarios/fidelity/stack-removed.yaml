# Question: can a stack be deployed again right after `docker stack rm`?
# The expectations also held on Docker Engine 28; `simswarm validate` repeats that comparison.
simswarm: 1
name: stack-removed
title: A stack is removed and deployed again, at once and after a wait
cluster: {managers: 1, workers: 1, engine: "28"}
images:
  lab/web:v1: {pull: 0s, listen: 0s, sigterm: ignore}
events:
  - at: 1s
    deploy: &shop
      name: shop
      stack:
        services:
          web: {image: "lab/web:v1", deploy: {replicas: 2}}
  - {id: remove, at: 15s, docker: stack rm shop}
  - {id: soon, at: 17s, deploy: *shop}
  - {id: later, at: 35s, deploy: *shop}
until: 50s
expect:
  - {name: too soon, eventually: "nodes.m1.last_command.error.contains('not found')", after: soon, within: 2s}
  - {name: deployed, running: {service: shop_web, exactly: 2, after: later, within: 14s}}
