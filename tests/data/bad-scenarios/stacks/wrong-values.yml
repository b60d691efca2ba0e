services:
  web:
    image: shop/web:1
    cpus: 0.5
    enviroment: {MODE: prod}
    environment: {DEBUG: true}
    deploy:
      replicas: many
      update_config: {delay: 10, order: first}
  api:
    image: shop/api:1
    ports: ["80:http"]
    healthcheck: {test: curl localhost, interval: 5}
    tty: "yes"
    deploy: {resources: {limits: {memory: 512}}}
