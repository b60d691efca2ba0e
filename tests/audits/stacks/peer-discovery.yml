# Expected: no health check is offered as a tested fix. Swarm's DNS lists only healthy tasks, so with
# a health check, a program that needs `tasks.member` in order to start never becomes healthy.
services:
  member:
    image: shop/member:1
    environment: {PEERS_HOST: tasks.member}
    ports: ["9000:9000"]
    deploy: {mode: global}
