services:
  web:
    image: shop/web:1
    deploy: {replicas: 3}
  my-web:
    image: shop/web:1
version: "3.8"
