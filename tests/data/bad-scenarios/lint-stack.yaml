# expect: W207 16:23 add a healthcheck in stacks/doubtful.yml
# expect: W207 17:23 add a healthcheck in stacks/doubtful.yml
# expect: W210 18:22 run two replicas on different nodes to avoid downtime
# expect: W210 19:23 run two replicas on different nodes to avoid downtime
# expect: W211 doubtful.yml:3:12 pin a version, or a later deploy may restart the service with another image
# expect: W208 doubtful.yml:6:39 set a longer period, such as monitor: 30s
# expect: W206 doubtful.yml:7:42 raise max_replicas_per_node to 7, or let 10 nodes run the service
# expect: W211 doubtful.yml:9:12 pin a version, or a later deploy may restart the service with another image
# expect: W205 doubtful.yml:10:40 did you mean 'node.labels.rack==large'?
# expect: W205 doubtful.yml:10:55 did you mean 'ssd'?
# expect: W212 doubtful.yml:12:12 --env REDIS_FLAVOUR=…, 'env' in the scenario, or a default: ${REDIS_FLAVOUR:-…}
simswarm: 1
stack: ./stacks/doubtful.yml
cluster: {managers: 3, workers: 3, nodes: {w1: {labels: {disk: ssd}}}}
events:
  - {at: 10s, update: {service: web, image: shop/web:2}}
  - {at: 10s, docker: service update --force db}
  - {at: 20s, drain: w1}
  - {at: 30s, docker: node update --availability drain w2}
