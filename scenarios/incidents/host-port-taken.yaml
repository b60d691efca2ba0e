# moby/moby#36934: "host-mode port already in use on 1 node"
# A port published in host mode can be bound only once per node. start-first starts the new task while the old
# one is still running, so it needs a node where the port is free. With one replica on every node, there is no
# such node.
simswarm: 1
name: host-port-taken
title: A start-first update waits for a host port that the old task holds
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
