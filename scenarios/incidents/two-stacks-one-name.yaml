# moby/moby#37348: two stacks on one network have a service of the same name, and the name resolves to both
# A service's short name is an alias on each of its networks, and a stack's own service isn't preferred. So a container reaches its
# own stack's `db` or the other's, at random. Here the other one is slow, so that its share of the requests shows.
# Workaround: names that are unique on the network, such as the full name `one_db`.
simswarm: 1
name: two-stacks-one-name
title: An application talks to the database of another stack
until: 40s
cluster: {managers: 1, workers: 2, engine: "20.10", existing: {networks: [shared]}}
x-stack: &stack
  services:
    app: {image: "app:1"}
    db: {image: "postgres:16"}
  networks: {default: {external: true, name: shared}}
applications:
  two_db: {takes: 2s}
traffic:
  - {name: short, from: one_app, to: db, via: vip, rate: 5/s, timeout: 1s}
  - {name: full, from: one_app, to: one_db, via: vip, rate: 5/s, timeout: 1s}
events:
  - {at: 0s, deploy: {one: *stack}}
  - {id: second, at: 20s, deploy: {two: *stack}}
expect:
  - {name: one stack alone is fine, availability: {flow: short, failed_requests: 0, during: 10s..second}}
  - {name: then queries reach the other database, eventually: "flows.short.errors['timed out'] > 10", after: second}
  - {name: the full name still reaches its own, availability: {flow: full, failed_requests: 0, during: 10s..end}}
