# expect: W225 9:27 it applies to the whole machine: set it on the nodes
# expect: W225 10:59 in the scenario: cluster: {node: {cpus: 6}}
# expect: W225 12:22 beside `host`, use no network, and ports only with `mode: host`
simswarm: 1
cluster: {managers: 1, workers: 1, nodes: {w1: {cpus: 5}}}
stack:
  services:
    fits: {image: fits:1, deploy: {resources: {limits: {cpus: "5"}}}}
    db: {image: search:1, sysctls: {vm.max_map_count: 262144}}
    large: {image: large:1, deploy: {resources: {limits: {cpus: "6"}}}}
events:
  - {at: 1s, docker: service create --network host --publish 80:80 web:1}
