services:
  web:
    image: shop/web:1
    ports: ["8080:80"]
    networks: [front]
networks: {front: {}}
version: "3.8"
