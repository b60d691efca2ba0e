# moby/moby#26498: "kills the task when the image has HEALTHCHECK and it takes more than 25 seconds to start"
# A task fails if it becomes unhealthy before it was ever healthy. Without a start period, it has only three
# checks in which to start, so a database that needs a minute for its migrations is killed every time.
simswarm: 1
name: slow-starter
title: A slow-starting container is killed by its own health check
cluster: {managers: 1, workers: 2, engine: "20.10"}
stack:
  services:
    hasty: {image: "app:1", healthcheck: {test: [CMD, ready], interval: 5s, retries: 3}}
    patient: {image: "app:1", healthcheck: {test: [CMD, ready], interval: 5s, retries: 3, start_period: 60s}}
images: {"app:1": {start: 1s, healthy: 40s}}
until: 4m
expect:
  - {name: without a start period it never lives, always: "services.hasty.healthy == 0", during: 1s..end}
  - {name: with one it does, running: {service: patient, exactly: 1, within: 60s}}
