# expect: E183 9:30 did you mean 'front'?
simswarm: 1
stack:
  services:
    proxy: {image: "shop/proxy:1", ports: ["80:80"], networks: [front]}
    web: {image: "shop/web:1", networks: [front]}
  networks: {front: {}}
applications:
  proxy: {resolve: {network: frnt}}
traffic: [{to: web, through: proxy, rate: 1/s}]
