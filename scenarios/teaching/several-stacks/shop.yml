version: "3.8"
services:
  web:
    image: shop:${TAG:-1}
    networks: [public]
    healthcheck: {test: "curl -f http://localhost/up", interval: 2s}
    deploy:
      replicas: 3
      update_config: {order: start-first}
      placement: {preferences: [spread: node.labels.zone]}
      labels:
        traefik.http.routers.shop.rule: Host(`shop.example.com`)
        traefik.http.services.shop.loadbalancer.server.port: "80"
        traefik.http.services.shop.loadbalancer.healthcheck.path: /up
        traefik.http.services.shop.loadbalancer.healthcheck.interval: 1s
        traefik.http.services.shop.loadbalancer.healthcheck.timeout: 500ms
networks: {public: {external: true}}
