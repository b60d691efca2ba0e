# moby/moby#34139: draining a node stops its tasks before their replacements run, even with start-first
# The order of an update doesn't apply to a drain. A service whose only task is on that node refuses requests until another node
# has pulled the image and started the container.
# Workaround: replicas on other nodes, as `api` has.
simswarm: 1
name: drain-loses-requests
title: Draining a node loses requests in spite of start-first
begin: converged
cluster: {managers: 1, workers: 2, engine: "20.10"}
stack:
  services:
    web: {image: "shop/web:1", ports: ["8080:80"], deploy: {update_config: {order: start-first}}}
    api: {image: "shop/api:1", ports: ["8081:80"], deploy: {replicas: 3}}
images:
  shop/web:1: {pull: 6s, start: 1s}
  shop/api:1: {healthy: 2s}  # a health check, so that a new task gets no request before it listens
traffic:
  - {to: web, rate: 10/s}
  - {to: api, rate: 10/s}
events:
  - {id: drain, at: 10s, drain: running(web)}
expect:
  - {name: no request fails before, availability: {service: web, failed_requests: 0, during: 0s..drain}}
  - {name: the drain loses requests, eventually: services.web.failed_requests > 50, after: drain, within: 10s}
  - {name: web is back within 15 seconds, availability: {service: web, max_downtime: 15s, during: drain..drain + 20s}}
  - {name: other replicas take over, availability: {service: api, failed_requests: 0, during: drain..drain + 20s}}
