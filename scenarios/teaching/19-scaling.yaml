simswarm: 1
name: scaling
title: A service grows until the nodes are full, and shrinks again
question: What happens when you ask for more replicas, for too many, and for fewer?
cluster: {managers: 1, workers: 3}
stack:
  services:
    web:
      image: "web:1"
      deploy:
        replicas: 3
        placement: {constraints: [node.role == worker], max_replicas_per_node: 3}
events:
  - {id: more, at: 20s, scale: {web: 6}}
  - {id: excess, at: 40s, scale: {web: 12}}
  - {id: fewer, at: 60s, scale: {web: 3}}
expect:
  - {name: six run, running: {service: web, exactly: 6, after: more, within: 5s}}
  - {name: two on each worker, always: services.web.max_per_node == 2, during: more + 5s..excess}
  - {name: nine run and three wait, always: services.web.running == 9 && services.web.pending == 3, during: excess + 5s..fewer}
  - {name: one on each worker again, at_end: services.web.running == 3 && services.web.max_per_node == 1}
look_for: >-
  Scaling changes only the desired number. New tasks go to the nodes with the fewest tasks of the service. Swarm
  adds no nodes, so tasks that fit nowhere stay pending. Scaling down leaves the tasks evenly spread.
