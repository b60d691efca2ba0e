# moby/moby#41364: after the published ports of a service have changed, the new port stays closed
# When its ports change, a service gets a second load balancer on each node, with the same virtual IP. That
# address can't be assigned while an old task remains, so new tasks are never added to the kernel's table.
# With start-first, this affects all new tasks.
# Workaround: replace the tasks once more, with `docker service update --force`.
simswarm: 1
name: changed-port-stays-closed
title: A service moves to another port, which stays closed
cluster: {managers: 1, workers: 2, engine: "20.10"}
stack:
  services:
    web:
      image: shop/web:1
      ports: ["8080:80"]
      deploy: {replicas: 2, update_config: {order: start-first}}
traffic:
  - {to: web, rate: 10/s}                # to the port that the service publishes at the time
events:
  - {id: move, at: 20s, docker: "service update --publish-rm 80 --publish-add 9090:80 web"}
  - {id: force, after: move + 60s, docker: service update --force web}
expect:
  - {name: the old port answers, availability: {service: web, failed_requests: 0, during: 10s..move}}
  - {name: the update completes, update: {service: web, state: completed, after: move, within: 30s}}
  - {name: every request to the new port fails, eventually: services.web.failed_requests >= 600, after: move, within: 60s}
  - {name: new tasks open it, availability: {service: web, failed_requests: 0, during: force + 20s..force + 30s}}
