# moby/moby#34139: draining a node stops its tasks before their replacements run, even with start-first
# The order of an update doesn't apply to a drain. A service whose only task is on that node refuses requests until another node
# has pulled the image and started the container.
# Way out: replicas on other nodes, as `api` has.
simswarm: 1
name: drain-loses-requests
title: Draining a node loses requests in spite of start-first
cluster: {managers: 1, workers: 2}
stack:
  services:
    web: {image: "shop/web:1", ports: ["8080:80"], deploy: {update_config: {order: start-first}}}
    api: {image: "shop/api:1", ports: ["8081:80"], deploy: {replicas: 3}}
images:
  shop/web:1: {pull: 6s, start: 1s}
traffic:
  - {to: web, rate: 10/s}
  - {to: api, rate: 10/s}
events:
  - {id: drain, at: 30s, drain: running(web)}
expect:
  - {name: only the first deploy has lost requests, always: services.web.failed_requests < 80, during: 10s..drain}
  - {name: the drain loses more, eventually: services.web.failed_requests > 120, after: drain, within: 10s}
  - {name: web is back within ten seconds, availability: {service: web, max_downtime: 10s, during: drain..drain + 20s}}
  - {name: other replicas take over, availability: {service: api, failed_requests: 0, during: drain..drain + 20s}}
