# The address of the database is in a secret, so no call is known.
services:
  web:
    image: shop/web:1
    ports: ["80:80"]
    secrets: [database_url]
    deploy: {replicas: 3}
  db:
    image: postgres:16
    volumes: ["data:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.labels.db == true]}}
secrets:
  database_url: {external: true}
volumes:
  data:
