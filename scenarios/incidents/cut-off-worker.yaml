# moby/moby#32416: "services are getting shut down and not recovered if a network partition occurs"
# A worker that can't reach a manager keeps its containers running, while the managers start replacements
# elsewhere, so both copies run. When the worker reconnects, its own containers are stopped.
simswarm: 1
name: cut-off-worker
title: Split brain runs two copies of a single-replica service
cluster: {managers: 1, workers: 2, engine: "20.10"}
stack:
  services:
    cron: {image: "cron:1", deploy: {replicas: 1, placement: {constraints: [node.role == worker]}}}
events:
  - {id: cut, at: 20s, partition: ["running(cron)"], for: 2m}
expect:
  - {name: it is replaced, eventually: "services.cron.healthy == 2", after: cut, within: 40s}
  - {name: the managers know of one, always: "services.cron.running <= 1", during: cut}
  - {name: one is stopped afterwards, converged: {after: cut + 2m, within: 30s}}
