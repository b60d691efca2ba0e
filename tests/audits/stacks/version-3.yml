# Expected: a report, exit code 1, and no advice to change `version`. For Docker, "3" is the newest 3.x format.
version: "3"
services:
  web:
    image: shop/web:1
    ports: ["80:80"]
    networks: [front]
networks:
  front: {name: shop-front}
