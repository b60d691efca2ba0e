# expect: E131 7:28 did you mean 'core'?
simswarm: 1
cluster:
  topology:
    racks: {r1: [m1, m2, m3, w1, w2, w3]}
    switches: core
    links: [{from: r1, to: cor}]
