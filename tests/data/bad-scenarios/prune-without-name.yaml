# expect: E125 4:67 name the stack, or remove each service with an event such as remove: api
simswarm: 1
events:
  - {at: 2s, deploy: {stack: {services: {web: {image: "web:1"}}}, prune: true}}
