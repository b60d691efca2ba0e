simswarm: 1
name: several-stacks
title: A proxy and two stacks survive a release and the loss of a zone
question: What do the customers of two stacks behind Traefik notice of a release, and of a lost zone?
begin: converged
cluster: {managers: 3, workers: 3, zones: [a, b, c]}
stack:
  edge: ./several-stacks/edge.yml
  shop: ./several-stacks/shop.yml
  blog: ./several-stacks/blog.yml
traffic:
  - {name: buyers, to: shop_web, through: edge_traefik, rate: 2/s, entry: m1}
  - {name: readers, to: blog_web, through: edge_traefik, rate: 2/s, entry: m1}
events:
  - {id: release, at: 5s, docker: {command: stack deploy -c several-stacks/shop.yml shop, env: {TAG: "2"}}}
  - {id: loss, at: 70s, crash: zone=b}
expect:
  - update: {service: shop_web, state: completed, after: release, within: 1m}
  - availability: {flow: buyers, failed_requests: 0, during: release..loss}
  - availability: {flow: buyers, failed_requests: 10, during: loss}
  - converged: {after: loss, within: 90s}
look_for: >-
  Both stacks have a service `web`, which Docker names shop_web and blog_web. The pipeline's own command updates the
  first, and loses no request. When a zone fails, Traefik's health check drops the shop's dead task within 2 s. The blog
  has no such check, so its readers are sent to a dead task until Swarm has noticed the loss. That takes longest with
  the seeds in which the leader is in that zone.
