# The database has no volume.
services:
  web:
    image: shop/web:1
    ports: ["80:80"]
    environment: {DB_HOST: db}
    deploy: {replicas: 3}
  db:
    image: postgres:16
