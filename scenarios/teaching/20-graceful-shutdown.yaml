simswarm: 1
name: graceful-shutdown
title: Three servers receive SIGTERM with requests in progress
question: What happens to a request in progress when an update stops its container?
begin: converged
cluster: {managers: 1, workers: 2}
stack:
  services:
    abrupt: &server
      image: abrupt:1
      ports: ["8081:80"]
      healthcheck: {test: [CMD, ready], interval: 3s}
      deploy: {update_config: {order: start-first}}
    hurried: {<<: *server, image: "graceful:1", ports: ["8082:80"], stop_grace_period: 3s}
    graceful: {<<: *server, image: "graceful:1", ports: ["8083:80"], stop_grace_period: 10s}
images:
  abrupt:1: {sigterm: drop}      # exits at once
  graceful:1: {sigterm: finish}  # finishes its open requests first
applications:
  abrupt: {takes: 8s}
  hurried: {takes: 8s}
  graceful: {takes: 8s}
traffic:
  - {name: abrupt, to: abrupt, rate: 4/s, timeout: 20s}
  - {name: hurried, to: hurried, rate: 4/s, timeout: 20s}
  - {name: graceful, to: graceful, rate: 4/s, timeout: 20s}
events:
  - {id: first, at: 10s, docker: service update --force abrupt}
  - {id: second, at: 30s, docker: service update --force hurried}
  - {id: third, at: 50s, docker: service update --force graceful}
expect:
  - {name: exiting at once loses many, at_end: flows.abrupt.failed_requests > 16}
  - {name: SIGKILL after 3 s loses fewer, at_end: flows.hurried.failed_requests >= 5 && flows.hurried.failed_requests <= 16}
  - {name: finishing in time loses none, availability: {flow: graceful, failed_requests: 0, during: 0s..third + 20s}}
look_for: >-
  Swarm removes a task from the load balancers, waits 2 s, and sends SIGTERM. Requests take 8 s here, so many
  are still in progress. They succeed only if the server finishes them before it exits, and if
  `stop_grace_period` is long enough. When that period expires, the server gets SIGKILL.
