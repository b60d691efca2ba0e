# A global service loses a node, and another node is drained.
simswarm: 1
cluster: {managers: 1, workers: 2}
stack: {services: {web: {image: "nginx:1.27", deploy: {mode: global}}}}
events:
- {id: outage, at: 20s, crash: w1, for: 30s}
- {at: 70s, drain: w2}
expect: [converged: {after: outage, within: 90s}]
