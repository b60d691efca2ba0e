# An emulated machine is slow, so the limits only say when to give up. Each window has 15 requests of a flow.
simswarm: 1
name: stock-kernel
title: A partition, a crash and a boot, with requests through the routing mesh and a virtual IP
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
  - {name: mesh, to: web, entry: [m1], balancer: dns, rate: 30/m, timeout: 20s}
  - {name: vip, to: web, via: vip, from: client, rate: 30/m, timeout: 20s}
events:
  - {id: cut, at: 35s, partition: [[m1], [w1]]}
  - {id: heal, when: "nodes.w1.status == 'down'", heal: all}
  - {id: crash, after: heal + 15s, crash: w1}
  - {id: boot, after: crash + 25s, restart: w1}
  - {id: back, when: "time > 90 && nodes.w1.up && nodes.w1.status == 'ready' && services.web.healthy == 1", note: web is back}
expect:
  - {name: the routing mesh answers, availability: {flow: mesh, failed_requests: 0, during: 0s..30s}}
  - {name: the virtual IP answers, availability: {flow: vip, failed_requests: 0, during: 0s..30s}}
  - {name: the cut worker is down, eventually: "nodes.w1.status == 'down'", after: cut, within: 2m}
  - {name: it is ready after the heal, eventually: "nodes.w1.status == 'ready'", after: heal, within: 15s}
  - {name: the crashed worker is down, eventually: "nodes.w1.status == 'down'", after: crash, within: 25s}
  - {name: its task runs after the boot, converged: {after: boot, within: 6m}}
  - {name: the routing mesh answers again, availability: {flow: mesh, failed_requests: 0, during: back + 35s..back + 65s}}
  - {name: the virtual IP answers again, availability: {flow: vip, failed_requests: 0, during: back + 35s..back + 65s}}
