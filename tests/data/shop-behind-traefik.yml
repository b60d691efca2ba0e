version: "3.9"
services:
  proxy:
    image: traefik:3
    ports: ["80:80"]
    volumes: ["certs:/certs"]
    deploy:
      placement: {constraints: [node.labels.certs == true]}
  web:
    image: shop/web:1
    environment: {DB_HOST: db}
    deploy:
      replicas: 2
      labels: {traefik.enable: "true", traefik.http.services.web.loadbalancer.server.port: "80"}
      restart_policy: {condition: on-failure}
  db:
    image: postgres:16
    volumes: ["data:/var/lib/postgresql/data"]
volumes: {certs: {}, data: {}}
