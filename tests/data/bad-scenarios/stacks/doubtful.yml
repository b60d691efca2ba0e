services:
  web:
    image: shop/web
    deploy:
      replicas: 20
      update_config: {failure_action: rollback}
      placement: {max_replicas_per_node: 2, constraints: ["node.role == worker"]}
  db:
    image: postgres:latest
    deploy: {placement: {constraints: ["rack==large", "node.labels.disk == sdd"]}}
  cache:
    image: redis:7${REDIS_FLAVOUR}
version: "3.8"
