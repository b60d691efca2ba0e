# moby/moby#37972: "automatic rollback does not work - good container gets killed, service down"
# The service has two replicas, a delay and `failure_action: rollback`, and is updated to a broken version.
# The first slot keeps failing until the rollback replaces it, so the service runs at half capacity for the
# whole time.
simswarm: 1
name: rollback-takes-a-good-one
title: Automatic rollback doesn't guarantee capacity
cluster: {managers: 1, workers: 2, engine: "20.10"}
stack:
  services:
    api:
      image: "api:1"
      deploy:
        replicas: 2
        update_config: {parallelism: 1, delay: 10s, monitor: 5s, failure_action: rollback}
        restart_policy: {delay: 2s}
images: {"api:2": {start: 1s, exit: {after: 1s, code: 1}}}
events:
  - {id: bad, at: 20s, update: {service: api, image: "api:2"}}
expect:
  - {name: it is rolled back, update: {service: api, state: rollback_completed, after: bad, within: 60s}}
  - {name: one of two all that time, eventually: "services.api.healthy == 1", after: bad, within: 10s}
  - {name: both again in the end, running: {service: api, exactly: 2, image: "api:1", during: end}}
