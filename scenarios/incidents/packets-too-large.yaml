# moby/libnetwork#2661: "Overlay network broken when outside network mtu is smaller than default"
# An overlay network assumes an MTU of 1,500 bytes. A VPN such as WireGuard has 1,420. Health checks and small
# responses get through, but every response that fills a packet hangs.
# Workaround: create the network with the link's MTU, like the network `narrow`.
simswarm: 1
name: packets-too-large
title: Over a VPN with a low MTU, small responses arrive and large ones hang
begin: converged
cluster: {managers: 1, workers: 1, engine: "20.10"}
stack:
  services:
    status: {image: "shop/web:1", networks: [wide], deploy: &remote {placement: {constraints: [node.role == worker]}}}
    pages: {image: "shop/web:1", networks: [wide], deploy: *remote}
    fixed: {image: "shop/web:1", networks: [narrow], deploy: *remote}
  networks:
    wide: {}
    narrow: {driver_opts: {com.docker.network.driver.mtu: "1420"}}
traffic:
  - {to: status, from: m1, via: vip, rate: 5/s, size: 200b}
  - {to: pages, from: m1, via: vip, rate: 5/s, size: 20k}
  - {to: fixed, from: m1, via: vip, rate: 5/s, size: 20k}
events:
  - {id: vpn, at: 5s, link: {from: m1, to: w1, mtu: 1420b, only: overlay}, for: 30s}
expect:
  - {name: small answers arrive, availability: {service: status, failed_requests: 0, during: vpn}}
  - {name: large answers hang, eventually: services.pages.failed_requests >= 120, after: vpn, within: 30s}
  - {name: a smaller MTU cures it, availability: {service: fixed, failed_requests: 0, during: vpn}}
