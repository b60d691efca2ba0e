# Databases are pinned to all managers, and updates are monitored for 30 s.
version: "3.8"
services:
  db:
    image: postgres:16
    volumes: ["data:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.hostname == m3]}}
  queue:
    image: mongo:7
    volumes: ["queue:/data/db"]
    deploy: {placement: {constraints: [node.hostname == m1]}}
  files:
    image: mariadb:11
    volumes: ["files:/var/lib/mysql"]
    deploy: {placement: {constraints: [node.hostname == m2]}}
  worker:
    image: shop/worker:1
    deploy: {mode: global, update_config: {failure_action: rollback, monitor: 30s}}
volumes: {data: {}, queue: {}, files: {}}
