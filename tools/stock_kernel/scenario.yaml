# An emulated machine is slow, so the limits only say when to give up. A way that is broken fails every request.
simswarm: 1
name: stock-kernel
title: A partition and a crash, with requests through the routing mesh and a virtual IP
stack:
  services:
    web:
      image: shop/web:1
      ports: ["8080:80"]
      deploy: {placement: {constraints: [node.role == worker]}}
    client:
      image: shop/client:1
      deploy: {placement: {constraints: [node.role == manager]}}
cluster: {managers: 1, workers: 1, node: {boot: 0s}}
begin: converged
traffic:
  - {name: mesh, to: web, entry: [m1], rate: 30/m, timeout: 20s}
  - {name: vip, to: web, via: vip, from: client, rate: 30/m, timeout: 20s}
events:
  - {id: cut, at: 45s, partition: [[m1], [w1]]}
  - {id: heal, when: "nodes.w1.status == 'down'", heal: all}
  - {id: crash, after: heal + 25s, crash: w1}
expect:
  - {name: the routing mesh answers, availability: {flow: mesh, failed_requests: 75%, during: 0s..40s}}
  - {name: the virtual IP answers, availability: {flow: vip, failed_requests: 75%, during: 0s..40s}}
  - {name: the cut worker is down, eventually: "nodes.w1.status == 'down'", after: cut, within: 2m}
  - {name: it is ready after the heal, eventually: "nodes.w1.status == 'ready'", after: heal, within: 2m}
  - {name: the crashed worker is down, eventually: "nodes.w1.status == 'down'", after: crash, within: 2m}
until: 130s
