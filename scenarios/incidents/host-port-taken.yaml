# moby/moby#36934: "host-mode port already in use on 1 node"
# A port published in host mode can be had once a node. start-first wants the new task beside the old
# one, on a node where the port is free: with one replica a node there is none.
simswarm: 1
name: host-port-taken
title: The new version waits for the old one's port
cluster: {managers: 1, workers: 2, engine: "20.10"}
stack:
  services:
    proxy:
      image: "proxy:1"
      ports: [{target: 80, published: 80, mode: host}]
      deploy: {mode: global, placement: {constraints: [node.role == worker]}, update_config: {order: start-first, monitor: 2s}}
events:
  - {id: new, at: 20s, update: {service: proxy, image: "proxy:2"}}
  - {id: way-out, at: 3m, docker: service update --update-order stop-first proxy}
expect:
  - {name: it waits, always: "services.proxy.images['proxy:1'] == 2", during: 25s..3m}
  - {name: the port has to be given back first, running: {service: proxy, exactly: 2, image: "proxy:2", after: way-out, within: 60s}}
