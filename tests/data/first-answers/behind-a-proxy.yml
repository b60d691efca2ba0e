# The only replica is behind a proxy of another stack.
services:
  site:
    image: shop/site:1
    networks: [edge]
    deploy:
      labels: [traefik.enable=true, traefik.http.services.site.loadbalancer.server.port=80]
networks:
  edge: {external: true}
