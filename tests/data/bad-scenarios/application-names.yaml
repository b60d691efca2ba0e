# expect: E180 16:3 did you mean 'web'?
# expect: E180 17:3 write shop_cart
# expect: E180 18:23 services: web, zk1, shop_cart
# expect: E180 18:36 write the service name without the port ':80'
# expect: E180 18:62 services: web, zk1, shop_cart
# expect: E180 19:31 did you mean 'zk1'?
# expect: E180 21:33 services: web, zk1, shop_cart
# expect: E122 22:12 flow number 1 already has this name
simswarm: 1
stack:
  services:
    web: {image: "shop/web:1", ports: ["80:80"]}
    zk1: {image: "zk:1"}
events: [{at: 5s, deploy: {shop: {services: {cart: {image: "shop/cart:1"}}}}}]
applications:
  wep: {takes: 1s}
  cart: {takes: 1s}
  shop_cart: {calls: [tasks.cart2, {to: "cart:80"}], needs: {redis: exit}}
  zk1: {state: {quorum: [zk1, zk2]}}
traffic:
  - {name: a, to: web, through: proxy, rate: 1/s}
  - {name: a, to: web, rate: 1/s}
