# expect: W220 5:1
# expect: W234 7:5 if that leads to a service, list it under applications.edge.calls
simswarm: 1
cluster: {managers: 1, workers: 0}
stack:
  services:
    edge: {image: "nginx:1.27", ports: ["80:80"], volumes: ["/srv/edge.conf:/etc/nginx/conf.d/edge.conf"]}
