# expect: W226 6:11 the kernel will kill its containers; raise the limit if that isn't intended
# expect: W226 7:10 the kernel will kill its containers; cluster.node.memory sets the size of nodes
simswarm: 1
cluster: {managers: 1, workers: 1, node: {memory: 2g}, nodes: {w1: {memory: 4g}}}
images:
  web:1: {memory: 600m}
  db:1: {memory: {from: 1g, to: 3g, over: 1h}}
  cache:1: {memory: 3g}
stack:
  services:
    web: {image: "web:1", deploy: {resources: {limits: {memory: 512m}}}}
    db: {image: "db:1", deploy: {placement: {constraints: [node.role == manager]}}}
    cache: {image: "cache:1", deploy: {resources: {limits: {memory: 3g}}}}
