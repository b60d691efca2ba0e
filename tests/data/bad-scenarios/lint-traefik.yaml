# expect: W242 9:5 add deploy: {placement: {constraints: [node.role == manager]}}
# expect: W240 10:66 set traefik.swarm.network=front in deploy.labels
# expect: W241 11:66 did you mean 'front'?
# expect: W243 12:49 move them to deploy.labels
simswarm: 1
cluster: {managers: 1, workers: 1}
stack:
  services:
    proxy: {image: "traefik:3", command: [--providers.swarm], ports: ["80:80"], networks: [front], volumes: ["/var/run/docker.sock:/var/run/docker.sock"]}
    web: {image: "shop/web:1", networks: [front, back], deploy: {labels: [traefik.http.services.web.loadbalancer.server.port=80]}}
    api: {image: "shop/api:1", networks: [front, back], deploy: {labels: [traefik.swarm.network=frnt, traefik.http.services.api.loadbalancer.server.port=80]}}
    ui: {image: "shop/ui:1", networks: [front], labels: [traefik.enable=true]}
  networks: {front: {name: front}, back: {}}
traffic: [{to: web, rate: 1/s}]
