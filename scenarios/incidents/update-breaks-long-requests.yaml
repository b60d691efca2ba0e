# moby/moby#31174: an update breaks a request in progress, although nginx stops gracefully
# The client gets no response, and Swarm kills the container with exit code 137 when its grace period expires.
# The report dates from 2017, when Swarm also closed a stopping task's connections immediately. That has been
# fixed, but a request that outlasts the grace period of 10 s still fails.
# Workaround: a `stop_grace_period` that is longer than the longest request, as `patient` has.
simswarm: 1
name: update-breaks-long-requests
title: A server is killed during graceful shutdown, before it has responded
begin: converged
cluster: {managers: 1, workers: 2, engine: "20.10"}
stack:
  services:
    hasty: &server
      image: nginx:1
      ports: ["80:80"]
      healthcheck: {test: [CMD, ready], interval: 3s}
      deploy: {replicas: 2}
    patient: {<<: *server, ports: ["81:80"], stop_grace_period: 30s}
images:
  nginx:1: {sigterm: finish}
applications:
  hasty: {takes: 25s}
  patient: {takes: 25s}
traffic:
  - {name: downloads, to: hasty, rate: 2/s, timeout: 60s}
  - {name: exports, to: patient, rate: 2/s, timeout: 60s}
events:
  - {id: update, at: 10s, docker: service update --force hasty}
  - {at: 10s, docker: service update --force patient}
expect:
  - {name: open requests are reset, eventually: "flows.downloads.errors['connection reset'] > 5", after: update, within: 60s}
  - {name: a longer grace period loses none, availability: {flow: exports, failed_requests: 0, during: 0s..update + 60s}}
