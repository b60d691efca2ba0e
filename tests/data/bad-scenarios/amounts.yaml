# expect: E114 7:24 the units are b, k, m, g, t and p, in powers of 1024
# expect: E114 7:36
# expect: E114 7:56
# expect: E114 9:32
simswarm: 1
cluster:
  nodes: {w1: {memory: lots, cpus: two, clock: {drift: 5%}}}
events:
  - {at: 1s, link: {bandwidth: 10}}
