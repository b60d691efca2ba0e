# A stack behind a shared proxy: no service publishes a port.
version: "3.8"
services:
  wiki:
    image: team/wiki:1
    environment: {DATABASE_URL: "postgres://wiki@db:5432/wiki"}
    networks: [internal, proxy]
  db:
    image: postgres:16
    volumes: ["data:/var/lib/postgresql/data"]
    networks: [internal]
networks:
  internal: {}
  proxy: {external: true}
volumes: {data: {}}
