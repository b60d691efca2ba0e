# expect: E001 syntax.yml:3:1 look at the indentation, and for a bracket or quote that isn't closed
simswarm: 1
stack: ./stacks/syntax.yml
