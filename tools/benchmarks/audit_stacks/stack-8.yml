# 8 services, for measuring the cost of an audit (../audit.py).
version: "3.9"
services:
  proxy:
    image: traefik:3
    ports: ["80:80"]
    deploy: {replicas: 2, placement: {constraints: [node.role == manager]}}
  cache:
    image: redis:7
  grafana:
    image: grafana/grafana:11
    ports: ["3000:3000"]
    volumes: ["grafana:/var/lib/grafana"]
  logs:
    image: example/log-shipper:1
    deploy: {mode: global}
  shop-web:
    image: example/shop-web:1
    environment: {API_URL: "http://shop-api:8080"}
    deploy: {replicas: 2, labels: {traefik.enable: "true"}}
  shop-api:
    image: example/shop-api:1
    environment: {DB_HOST: shop-db}
    healthcheck: {test: [CMD, /health], interval: 5s}
    deploy: {replicas: 2}
  shop-db:
    image: postgres:16
    volumes: ["shop:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.labels.shop == true]}}
  shop-worker:
    image: example/shop-worker:1
    environment: {DB_HOST: shop-db, REDIS_HOST: cache}
    deploy: {restart_policy: {condition: on-failure}}
volumes:
  grafana: {}
  shop: {}
