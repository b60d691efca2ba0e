version: "3.8"
services:
  traefik:
    image: traefik:v3
    command: [--providers.swarm.network=public, --providers.swarm.refreshSeconds=1]
    ports: [{target: 80, published: 80, mode: host}]
    networks: [public]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock"]
    deploy: {mode: global, placement: {constraints: [node.role == manager]}}
networks: {public: {name: public}}
