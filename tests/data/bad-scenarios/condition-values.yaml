# expect: E144 5:34 did you mean 'down'?
simswarm: 1
stack: ./stacks/plain.yml
expect:
  - {always: "nodes.m1.status != 'Down'"}
