# moby/moby#26498: "kills the task when the image has HEALTHCHECK and it takes more than 25 seconds to start"
# A task that is unhealthy before it was ever healthy has failed. Without a start period, three checks
# are all the time there is, and a database that needs a minute for its migrations is killed each time.
simswarm: 1
name: slow-starter
title: Killed by the health check that should protect it
cluster: {managers: 1, workers: 2, engine: "20.10"}
stack:
  services:
    hasty: {image: "app:1", healthcheck: {test: [CMD, ready], interval: 5s, retries: 3}}
    patient: {image: "app:1", healthcheck: {test: [CMD, ready], interval: 5s, retries: 3, start_period: 60s}}
images: {"app:1": {start: 1s, healthy: 40s}}
until: 4m
expect:
  - {name: without a start period it never lives, always: "services.hasty.running == 0", during: 1s..end}
  - {name: with one it does, running: {service: patient, exactly: 1, within: 60s}}
