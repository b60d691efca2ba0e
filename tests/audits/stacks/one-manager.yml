# Right: the report says that a deploy never completes if the swarm has one manager, as `--nodes 1` does.
services:
  edge:
    image: nginx:1.27
    ports: [{target: 80, published: 80, mode: host}]
    deploy:
      placement: {constraints: [node.role == manager]}
      update_config: {order: start-first, failure_action: rollback, monitor: 30s}
