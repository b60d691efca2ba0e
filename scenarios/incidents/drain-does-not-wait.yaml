# docker/docs#9917: "a drain operation has no logic to maintain the configured number of replicas"
# All tasks on a drained node are stopped immediately, without waiting for their replacements. When the last
# available node is drained, a service is completely down until its image has been pulled elsewhere.
# Workaround: run more replicas than the number of nodes drained at a time, and spread them before maintenance
# begins.
simswarm: 1
name: drain-does-not-wait
title: Patching two workers in turn causes an outage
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
