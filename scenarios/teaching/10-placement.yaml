simswarm: 1
name: placement
title: Must, should, and what is left
question: Who decides where a task runs?
cluster: {managers: 1, workers: 6, zones: [a, b, c], nodes: {w1: {labels: {disk: ssd}}, w4: {labels: {disk: ssd}}}}
stack:
  services:
    db: {image: "db:1", deploy: {replicas: 2, placement: {constraints: [node.labels.disk == ssd]}}}
    web:
      image: "web:1"
      deploy:
        replicas: 6
        placement: {constraints: [node.role == worker], preferences: [{spread: node.labels.zone}]}
    huge: {image: "huge:1", deploy: {resources: {reservations: {memory: 4096g}}}}
events:
  - {id: modest, at: 30s, update: {service: huge, reservations: {memory: 1g}}}
expect:
  - {name: only on fast disks, placement: {service: db, only: "labels.disk==ssd"}}
  - {name: as many in every zone, spread: {service: web, by: zone, max_difference: 0, after: 5s, within: 5s}}
  - {name: too big for anybody, always: "services.huge.pending == 1", during: 2s..30s}
  - {name: small enough, running: {service: huge, exactly: 1, after: modest, within: 15s}}
look_for: >-
  Constraints say where it may run; preferences spread it over zones; what is left goes to the node with the
  fewest tasks of the service. A reservation that fits nowhere waits, and says why.
