# expect: E105 10:18 write always, once or a duration such as 15s
# expect: E104 10:30 did you mean 'volume'?
# expect: E103 11:24
# expect: E104 13:36 one of: dns, perfect, {check: …, failures: …}
# expect: E105 14:44
# expect: E101 15:37 did you mean 'check'?
simswarm: 1
stack: {services: {web: {image: "shop/web:1", ports: ["80:80"]}, db: {image: "shop/db:1"}}}
applications:
  web: {resolve: 1ns, state: volumes}
  db: {state: {quorum: []}}
traffic:
  - {to: web, rate: 1/s, balancer: haproxy}
  - {to: web, rate: 1/s, balancer: {check: 0s}}
  - {to: web, rate: 1/s, balancer: {chek: 1s}}
