# docker/docs#9917: "a drain operation has no logic to maintain the configured number of replicas"
# Everything on a drained node is told to stop at once, and replacements start when they can. With the
# last free node drained, a service is gone altogether until the images have been pulled elsewhere.
# Way out: more replicas than nodes that are drained at a time, spread before the maintenance begins.
simswarm: 1
name: drain-does-not-wait
title: Patching two workers in turn takes the shop off the air
cluster: {managers: 1, workers: 2, engine: "20.10", nodes: {m1: {labels: {role: control}}}}
stack:
  services:
    shop: {image: "shop:1", deploy: {replicas: 2, placement: {constraints: [node.role == worker]}}}
images: {"shop:1": {pull: 6s, start: 2s}}
events:
  - {id: first, at: 30s, drain: w1}
  - {id: patched, after: first + 60s, activate: w1}
  - {id: second, after: patched + 10s, drain: w2}
expect:
  - {name: after the first drain all replicas are on one node, eventually: "nodes.w2.tasks == 2", after: first, within: 20s}
  - {name: activating moves nothing back, always: "nodes.w1.tasks == 0", during: patched..second}
  - {name: the second drain stops them all, eventually: "services.shop.healthy == 0", after: second, within: 5s}
  - {name: it comes back by itself, running: {service: shop, exactly: 2, after: second, within: 20s}}
