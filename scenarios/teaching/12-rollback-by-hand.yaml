simswarm: 1
name: rollback-by-hand
title: A second manual rollback restores the bad version
question: The new version starts and is healthy, but has a bug. How do you roll it back?
cluster: {managers: 3, workers: 3}
stack:
  services:
    shop: {image: "shop:1", deploy: {replicas: 4, update_config: {parallelism: 2, monitor: 2s}, rollback_config: {parallelism: 0, monitor: 2s}}}
events:
  - {id: new, at: 20s, update: {service: shop, image: "shop:2"}}
  - {id: back, at: 60s, rollback: shop}
  - {id: again, at: 90s, rollback: shop}
expect:
  - {name: rolled out, running: {service: shop, exactly: 4, image: "shop:2", after: new, within: 30s}}
  - {name: back at once, running: {service: shop, exactly: 4, image: "shop:1", after: back, within: 15s}}
  - {name: twice back is forward, running: {service: shop, exactly: 4, image: "shop:2", after: again, within: 15s}}
look_for: >-
  A rollback is an update to the previous spec, with its own parallelism and delay. Swarm keeps only one
  previous spec, so a second rollback returns to the new version.
