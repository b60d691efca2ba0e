# expect: W218 14:23 spread the managers over three zones
# expect: E132 14:46 nodes: m1, m2, m3, w1, w2
# expect: W204 16:22 did you mean 'web'?
# expect: E132 17:26 nodes: m1, m2, m3, w1, w2
# expect: W204 18:26 zones: a, b
# expect: E132 19:29 nodes: m1, m2, m3, w1, w2
# expect: W204 19:46 did you mean 'web'?
# expect: E132 20:31 nodes: m1, m2, m3, w1, w2
# expect: E132 21:30 nodes: m1, m2, m3, w1, w2
# expect: W204 22:40 services: web, my-web
# expect: W204 24:24 services: web, my-web
simswarm: 1
stack: ./stacks/plain.yml
cluster: {workers: 2, zones: [a, b], nodes: {w3: {zone: c}}}
events:
  - {at: 1s, scale: {wbe: 3}}
  - {at: 2s, crash: [m1, w9]}
  - {at: 3s, crash: zone=d}
  - {at: 4s, docker: --host m7 service scale weg=2}
  - {at: 5s, partition: [[m1, m8], [m2, m3]]}
  - {at: 6s, partition: [m1, m8]}
  - {at: 7s, pause: "random(2, running(cache))"}
expect:
  - running: {service: databse, at_least: 1}
