simswarm: 1
name: zone-outage
title: A zone with a manager and a third of the workers fails
question: After a zone has failed and come back, do its tasks return to it?
stack: ./docker-stack.yml
cluster:
  managers: 3
  workers: 9
  zones: [a, b, c]
  nodes: {w2: {labels: {disk: ssd}}, w3: {labels: {disk: ssd}}}
  network: lan
  between_zones: {latency: 2ms, jitter: 500us}
events:
  - {id: outage, at: 60s, crash: zone=a, for: 5m}
  - {id: rebalance, after: outage + 7m, update: {service: web, force: true}}
expect:
  - {name: the other zones take over, converged: {after: outage, within: 90s}}
  - {name: two thirds stay up, running: {service: web, at_least: 4, during: outage..rebalance}}
  - {name: tasks do not return by themselves, eventually: "services.web.max_per_zone - services.web.min_per_zone == 3", after: outage + 6m, within: 1s}
  - {name: a forced update spreads them again, eventually: "services.web.max_per_zone - services.web.min_per_zone <= 1", after: rebalance, within: 2m}
look_for: >-
  They don't. The replacements stay where they are until something updates the service (moby#24103); `docker
  service update --force` spreads them again.
