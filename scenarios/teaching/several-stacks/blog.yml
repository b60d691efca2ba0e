version: "3.8"
services:
  web:
    image: blog:1
    networks: [public]
    deploy:
      replicas: 3
      placement: {preferences: [spread: node.labels.zone]}
      labels:
        traefik.http.routers.blog.rule: Host(`blog.example.com`)
        traefik.http.services.blog.loadbalancer.server.port: "80"
networks: {public: {external: true}}
