version: "3.8"
services:
  traefik:
    image: traefik:v3.1
    ports: [{target: 443, published: 443, mode: host}]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
    networks: [public]
    deploy: {mode: global, placement: {constraints: [node.role == manager]}}
  whoami:
    image: traefik/whoami
    networks: {public: {aliases: [site]}}
    deploy:
      replicas: 4
      labels: {traefik.http.routers.site.rule: "Host(`example.com`)"}
  keepalived:
    image: osixia/keepalived:2.0.20
    cap_add: [NET_ADMIN]
    networks: [outside]
networks:
  public: {driver_opts: {encrypted: ""}, ipam: {config: [{subnet: 172.30.0.0/22}]}}
  outside: {external: true, name: host}
