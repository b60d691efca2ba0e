# moby/moby#40797: "max-replicas-per-node not compatible with start-first"
# start-first needs capacity for one task more than the number of replicas. If the per-node limit leaves none,
# the new task stays pending and the old task waits for it: the update neither fails nor completes.
simswarm: 1
name: start-first-without-room
title: A start-first update deadlocks on the limit of replicas per node
cluster: {managers: 1, workers: 2, engine: "20.10"}
stack:
  services:
    api:
      image: "api:1"
      deploy:
        replicas: 2
        placement: {constraints: [node.role == worker], max_replicas_per_node: 1}
        update_config: {order: start-first, monitor: 2s}
events:
  - {id: new, at: 20s, update: {service: api, image: "api:2"}}
  - {id: way-out, at: 5m, docker: service update --update-order stop-first --replicas-max-per-node 2 api}
expect:
  - {name: it hangs, always: "services.api.update_state == 'updating' && services.api.images['api:1'] == 2", during: 25s..5m}
  - {name: nobody notices, availability: {service: api, min: 100%, during: new..way-out}}
  - {name: with room it ends, running: {service: api, exactly: 2, image: "api:2", after: way-out, within: 60s}}
