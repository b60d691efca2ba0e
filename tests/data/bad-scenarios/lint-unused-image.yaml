# expect: W222 7:3 did you mean 'shop/web:1'?
simswarm: 1
stack:
  services:
    web: {image: "shop/web:1"}
images:
  shop/web:*: {listen: 2s}
  shop/web:1: {listen: 2s}
  api:1: {listen: 2s}
  cache: {listen: 2s}
  db:1: {listen: 2s}
  db:2: {listen: 2s}
events:
  - {at: 10s, docker: service create --name api api:1}
  - {at: 20s, docker: service update --image cache:latest api}
  - {at: 30s, deploy: {stack: {services: {db: {image: "db:1", healthcheck: {test: ok}}}}}}
  - {at: 40s, update: {service: db, image: "db:2"}}
