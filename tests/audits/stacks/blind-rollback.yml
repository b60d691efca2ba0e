# Expected: an actionable finding: the rollback that the file asks for never starts, because `monitor` is 5 s and there is no health check.
services:
  app:
    image: shop/app:1
    ports: ["80:80"]
    volumes: ["uploads:/srv/uploads"]
    deploy:
      placement: {constraints: [node.hostname == w1]}
      update_config: {failure_action: rollback}
volumes: {uploads: {}}
