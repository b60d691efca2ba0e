# Requests enter at a node whose dockerd hangs, and then at one without power.
simswarm: 1
cluster: {managers: 1, workers: 2}
stack: {services: {web: {image: "nginx:1.27", ports: ["80:80"], deploy: {replicas: 2}}}}
traffic: [{to: web, rate: 2/s}]
begin: converged
events:
- {at: 5s, pause: w1, for: 10s}
- {at: 25s, crash: w2, for: 10s}
expect: [availability: {service: web, failed_requests: 0}]
