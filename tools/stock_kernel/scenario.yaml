# An emulated machine is slow, so the limits only say when to give up.
simswarm: 1
name: stock-kernel
title: A partition and a crash, with requests through the routing mesh and a virtual IP
stack:
  services:
    web:
      image: shop/web:1
      ports: ["8080:80"]
      deploy: {mode: global, placement: {constraints: [node.role == worker]}}
    client:
      image: shop/client:1
      deploy: {placement: {constraints: [node.role == manager]}}
cluster: {managers: 1, workers: 1, node: {boot: 0s}}
begin: converged
traffic:
  - {name: mesh, to: web, entry: [m1], rate: 30/m, timeout: 20s}
  - {name: vip, to: web, via: vip, from: client, rate: 30/m, timeout: 20s}
events:
  - {id: cut, at: 25s, partition: [[m1], [w1]]}
  - {id: heal, when: "nodes.w1.status == 'down'", heal: all}
  - {id: crash, after: heal + 75s, crash: w1}
expect:
  - {name: the routing mesh answers, availability: {flow: mesh, failed_requests: 0, during: 0s..15s}}
  - {name: the virtual IP answers, availability: {flow: vip, failed_requests: 0, during: 0s..15s}}
  - {name: the cut worker is down, eventually: "nodes.w1.status == 'down'", after: cut, within: 2m}
  - {name: requests fail, eventually: flows.mesh.failed_requests >= 1, after: cut, within: 2m}
  - {name: it is ready after the heal, eventually: "nodes.w1.status == 'ready'", after: heal, within: 50s}
  - name: the routing mesh answers again
    availability: {flow: mesh, failed_requests: 0, during: heal + 60s..heal + 70s}
  - name: the virtual IP answers again
    availability: {flow: vip, failed_requests: 0, during: heal + 60s..heal + 70s}
  - {name: the crashed worker is down, eventually: "nodes.w1.status == 'down'", after: crash, within: 2m}
