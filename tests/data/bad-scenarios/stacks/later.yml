services:
  web:
    image: shop/web:1
    secrets: [key]
secrets:
  key: {file: plain.yml, template_driver: golang}
version: "3.8"
