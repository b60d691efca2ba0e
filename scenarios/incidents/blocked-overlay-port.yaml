# moby/moby#36199: "Swarm + Overlay + DinD-manager: ping resolve IP but timeout"
# A firewall between two nodes blocks UDP port 4789, over which containers of different nodes talk. Managers
# and gossip use other ports, so every node is ready and every task runs, but half of the requests that enter
# at either node time out.
simswarm: 1
name: blocked-overlay-port
title: A firewall blocks the overlay's port between two nodes
cluster: {managers: 1, workers: 2, engine: "20.10"}
stack:
  services:
    web:
      image: shop/web:1
      ports: ["8080:80"]
      deploy: {replicas: 2, placement: {constraints: [node.role == worker]}}
images:
  shop/web:1: {pull: 1s}
traffic:
  - {to: web, rate: 20/s}
events:
  - {id: firewall, at: 20s, link: {from: w1, to: w2, loss: 100%, only: overlay}, for: 30s}
expect:
  - {name: managers see nothing, always: nodes.w1.status == "ready" && nodes.w2.status == "ready"}
  - {name: all tasks run, running: {service: web, exactly: 2, during: firewall}}
  - {name: requests fail, eventually: services.web.failed_requests > 180, after: firewall, within: 30s}
  - {name: most still succeed, availability: {service: web, failed_requests: 260, during: firewall}}
