# expect: W225 9:27 this sysctl is machine-wide; set it on the nodes instead
# expect: W225 10:59 add to the scenario: cluster: {node: {cpus: 6}}
# expect: W225 12:22 a service on the `host` network can't join other networks or publish ports in ingress mode
simswarm: 1
cluster: {managers: 1, workers: 1, nodes: {w1: {cpus: 5}}}
stack:
  services:
    fits: {image: fits:1, deploy: {resources: {limits: {cpus: "5"}}}}
    db: {image: search:1, sysctls: {vm.max_map_count: 262144}}
    large: {image: large:1, deploy: {resources: {limits: {cpus: "6"}}}}
events:
  - {at: 1s, docker: service create --network host --publish 80:80 web:1}
