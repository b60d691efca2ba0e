# expect: W228 4:3 set cluster.zones
simswarm: 1
cluster:
  between_zones: {latency: 20ms}
  nodes: {m1: {labels: {zone: a}}, w1: {labels: {zone: b}}}
