version: "3.8"
services:
  wordpress:
    image: wordpress:6
    ports: ["8080:80"]
    environment: {WORDPRESS_DB_HOST: db, WORDPRESS_AUTH_KEY: not-for-the-copy}
    secrets: [password]
    deploy:
      replicas: 3
      update_config: {parallelism: 1, delay: 10s, order: start-first, failure_action: rollback}
  db:
    image: mariadb:11
    environment: {MARIADB_ROOT_PASSWORD_FILE: /run/secrets/password}
    secrets: [{source: password, uid: "999", mode: 0400}]
    volumes: ["data:/var/lib/mysql"]
    healthcheck: {test: [CMD, healthcheck.sh, --connect], interval: 5s, retries: 5}
    stop_grace_period: 1m30s
    deploy: {placement: {constraints: [node.hostname == w2]}}
volumes: {data: {}}
secrets: {password: {file: ./content.txt}}
