# expect: W216 8:10 publish a port, or use through: PROXY or via: vip
#
#
simswarm: 1
stack:
  services: {back: {image: "shop/back:1"}, web: {image: "shop/web:1", ports: ["80:80"]}}
traffic:
  - {to: back, rate: 1/s}
  - {to: web, rate: 1/s, via: vip}
  - {to: web, rate: 1/s, via: dnsrr}
  - {to: web, rate: 1/s}
