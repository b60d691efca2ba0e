# traefik/traefik#1480: "Gateway Timeout" during a rolling update, although one of two tasks always runs
# Traefik sends requests to the tasks' own addresses, and asks the managers for the list of tasks every 15 s. Until it asks again, it
# keeps using the address of a task that has stopped.
# Workaround: let Traefik use the service's virtual IP (today the label `lbswarm`), together with a health check.
simswarm: 1
name: proxy-polls-too-late
title: Traefik sends requests to tasks that have stopped
begin: converged
cluster: {managers: 1, workers: 0, engine: "20.10"}
stack:
  services:
    polling: {image: "traefik:2", ports: ["80:80"]}
    by-vip: {image: "traefik:2", ports: ["81:80"]}
    whoami:
      image: whoami:1
      healthcheck: {test: [CMD, ready], interval: 3s}
      deploy: {replicas: 2, update_config: {delay: 10s}}
applications:
  polling: {resolve: 15s}
  by-vip: {resolve: always}
traffic:
  - {name: polled, to: whoami, through: polling, rate: 5/s}
  - {name: virtual, to: whoami, through: by-vip, rate: 5/s}
events:
  - {id: update, at: 5s, docker: service update --force whoami}
expect:
  - {name: one task always runs, running: {service: whoami, at_least: 1, seen_by: engines, during: 0s..end}}
  - {name: the update loses requests, eventually: flows.polled.failed_requests > 5, after: update, within: 45s}
  - {name: the virtual IP loses none, availability: {flow: virtual, failed_requests: 0, during: 0s..update + 45s}}
