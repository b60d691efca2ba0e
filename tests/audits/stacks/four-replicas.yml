# Right: never-restarted with a tested fix; four replicas with a health check are not a one-off command.
services:
  api:
    image: shop/api:1
    command: [./launch.sh]
    healthcheck: {test: [CMD, ./probe.sh], interval: 5s, start_period: 2m}
    deploy:
      replicas: 4
      restart_policy: {condition: on-failure}
