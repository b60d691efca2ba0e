# Each entry has a key that 0.1.0 ignored. Later releases refuse this file.
simswarm: 1
cluster: {managers: 1, workers: 2}
stack: {services: {web: {image: "web:1", deploy: {replicas: 3}}, old: {image: "old:1"}}}
events:
- {id: cut, at: 10s, partition: w1}
- {at: 12s, heal: {event: cut, target: w2}}
- {at: 14s, remove: {service: old, force: true}}
- {at: 16s, deploy: {stack: {services: {new: {image: "new:1"}}}, prune: true}}
nemesis: {pick: [crash], every: 0s, for: 2s, between: 30s..30s102ms}
expect:
- running: {service: web, at_least: 2, after: cut, during: 10s..20s}
- running: {service: web, exactly: 3, at_least: 1, during: end}
- spread: {service: web, max_difference: 3, within: 5s, during: 10s..20s}
- availability: {service: web}
sweep: {grid: {seed: [1, 2]}}
