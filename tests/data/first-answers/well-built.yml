# Only the pinned database has a single replica.
version: "3.8"
services:
  web:
    image: shop/web:1
    ports: ["80:8080"]
    environment: {DB_HOST: db}
    deploy: {replicas: 2, placement: {constraints: [node.hostname != w1]}}
  db:
    image: postgres:16
    volumes: ["data:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.hostname == w1]}}
volumes: {data: {}}
