# expect: W216 12:10 attach both services to a common network, or use via: ingress
#
#
simswarm: 1
stack:
  services:
    db: {image: "shop/db:1", networks: [back]}
    web: {image: "shop/web:1", networks: [front]}
    w1: {image: "shop/api:1", networks: [front]}
  networks: {front: {}, back: {}}
traffic:
  - {to: db, rate: 1/s, via: vip, from: web}
  - {to: db, rate: 1/s, via: vip, from: w1}
  - {to: web, rate: 1/s, via: dnsrr, from: web}
