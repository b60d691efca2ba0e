simswarm: 1
name: rolling-update
title: A bad image is rolled back without downtime
question: What happens when the new version never becomes healthy?
stack: ./docker-stack.yml
cluster: {managers: 3, workers: 6, zones: [a, b, c], nodes: {w1: {labels: {disk: ssd}}}}
images:
  shop/web:1: {pull: 4s, start: 800ms, healthy: 3s}
  shop/web:2: {pull: 4s, start: 800ms, healthy: 3s}
  shop/web:3: {pull: 4s, start: 800ms, healthy: never, sigterm: ignore}      # the broken build hangs
events:
  - {id: good, at: 60s, update: {service: web, image: shop/web:2}}
  - {id: bad, at: 3m, docker: service update --image shop/web:3 web}
expect:
  - {name: v2 rolls out, converged: {service: web, after: good, within: 60s}}
  - {name: v3 is undone, update: {service: web, state: rollback_completed, after: bad, within: 2m}}
  - {name: web stays up, availability: {service: web, min: 100%, during: good..end}}
  - {running: {service: web, at_least: 5, during: good..end}}
  - {running: {service: web, exactly: 6, image: shop/web:2, during: end}}
look_for: >-
  Two tasks are updated at a time, and new tasks start before old ones stop (order: start-first). The first
  failure rolls the update back (failure_action: rollback), and the service stays available throughout.
