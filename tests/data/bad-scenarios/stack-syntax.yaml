# expect: E001 syntax.yml:3:1 check the indentation, and look for an unclosed bracket or quote
simswarm: 1
stack: ./stacks/syntax.yml
