# expect: E124 5:32 'for' applies only to faults, drain, pause_node and image
simswarm: 1
stack: ./stacks/plain.yml
events:
  - {at: 10s, scale: {web: 5}, for: 30s}
