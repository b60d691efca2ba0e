simswarm: 1
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "nginx:1.27", deploy: {mode: global}}}}
events: [{at: 6s, crash: w1}]
until: 9s
expect: [running: {service: web, at_least: 1, during: end}]
