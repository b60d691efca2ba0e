services:
  web:
    image: shop/web:1
    build: .
    container_name: the-web
    depends_on: [db]
    restart: always
    tmpfs: /tmp
  db:
    image: postgres:16
    build: .
    depends_on: [cache]
  cache:
    image: redis:7
version: "3.8"
