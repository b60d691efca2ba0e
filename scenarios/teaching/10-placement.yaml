simswarm: 1
name: placement
title: Placement constraints, preferences and reservations
question: What determines where a task runs?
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
  Constraints restrict the eligible nodes, and preferences spread tasks over zones. Among the remaining nodes,
  the one with the fewest tasks of the service is chosen. A task whose reservation fits on no node stays
  pending, and its status gives the reason.
