# Requests need only replicated services, and nobody waits for the worker.
services:
  web:
    image: shop/web:1
    ports: ["80:80"]
    environment: {API_URL: "http://api:8000"}
    deploy: {replicas: 3}
  api:
    image: shop/api:1
    deploy: {replicas: 3}
  worker:
    image: shop/worker:1
