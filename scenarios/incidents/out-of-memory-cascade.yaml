# moby/moby#29941: "On out-of-memory (OOM) restarts all Swarm-based containers, plus some inconsistencies"
# The scheduler counts only reservations. Without them it moves the tasks of a failed node to nodes that are nearly
# full, and there the kernel kills the largest process, not the newcomer. Here that is the database on one node and
# the search index on the other, again and again, and the API fails with them. With reservations, the same crash
# leaves two API tasks pending, and nothing is killed.
simswarm: 1
name: out-of-memory-cascade
title: One node fails, and the others run out of memory
cluster:
  managers: 1
  workers: 3
  engine: "20.10"
  node: {memory: 4g}
images:
  api:1: {memory: 750m}
  db:1: {memory: 2000m}
  search:1: {memory: 2000m}
applications:
  api: {calls: [db, search]}
stack:
  services:
    api:
      image: "api:1"
      ports: ["8080:80"]
      deploy:
        replicas: 6
        placement: {constraints: [node.role == worker]}
    db:
      image: "db:1"
      deploy:
        placement: {constraints: [node.hostname == w2]}
    search:
      image: "search:1"
      deploy:
        placement: {constraints: [node.hostname == w3]}
traffic:
  - {to: api, rate: 2/s}
events:
  - {id: first-crash, at: 10s, crash: w1, for: 45s}
  - {id: reserve, at: 65s, update: {service: api, reservations: {memory: 750m}}}
  - {at: 100s, update: {service: db, reservations: {memory: 2000m}}}
  - {at: 100s, update: {service: search, reservations: {memory: 2000m}}}
  - {id: second-crash, at: 2m, crash: w1}
until: 3m
expect:
  - {name: all fits at first, always: services.db.running == 1 && services.search.running == 1, during: 5s..first-crash}
  - name: the services on the other nodes are killed
    eventually: "services.db.failed >= 3 && services.search.failed >= 3 && services.db.last_error == 'task: non-zero exit (137)'"
    after: first-crash
    within: 45s
  - name: with reservations nothing is killed
    always: services.db.running == 1 && services.search.running == 1
    during: second-crash..end
  - {name: all requests succeed, availability: {service: api, failed_requests: 0, during: 150s..end}}
  - {name: two tasks wait instead, at_end: services.api.running == 4 && services.api.pending == 2}
