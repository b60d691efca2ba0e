# moby/moby#36737: three Elasticsearch tasks never find each other, because `tasks.NAME` lists only healthy containers
# Each container looks for its peers under `tasks.elastic`, and its health check succeeds only when it has joined them. Swarm puts a
# task into DNS only when it is healthy, so all three wait for each other.
# Workaround: a health check that succeeds before the cluster has formed, as `lenient` has.
simswarm: 1
name: healthy-only-together
title: Deadlock between a health check and DNS-based peer discovery
until: 60s
cluster: {managers: 1, workers: 2, engine: "20.10"}
stack:
  services:
    elastic:
      image: elasticsearch:6
      healthcheck: {test: "curl -f localhost:9200/_cluster/health", interval: 5s}
      deploy: {replicas: 3}
    lenient:
      image: elasticsearch:6
      healthcheck: {test: "curl -f localhost:9200", interval: 5s}
      deploy: {replicas: 3}
applications:
  elastic: {needs: {tasks.elastic: unhealthy}}
expect:
  - {name: the name never resolves, always: "size(nodes.w1.resolves['tasks.elastic']) == 0"}
  - {name: no task is ever healthy, always: services.elastic.healthy == 0, during: 1s..end}
  - {name: Swarm stops the unhealthy containers, eventually: "tasks['elastic.1'].state == 'complete'"}
  - {name: with a lenient check all three are found, at_end: "size(nodes.w1.resolves['tasks.lenient']) == 3"}
