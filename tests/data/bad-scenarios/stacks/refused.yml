services:
  web:
    image: shop/web:1
    deploy:
      placement: {constraints: ["node.labels.disk = ssd"]}
  my_service.:
    image: shop/web:1
  small:
    image: shop/web:1
    deploy: {resources: {limits: {memory: 1m}}}
  blank:
    image: "UPPER::bad"
version: "3.8"
