simswarm: 1
stack: {services: {web: {image: "nginx:1.27", deploy: {replicas: 5}}}}
events: [{id: outage, at: 20s, crash: leader}]
expect: [converged: {after: outage, within: 40s}]
sweep: {seeds: 1..3, grid: {cluster.dispatcher_heartbeat: [3s, 5s]}}
