# expect: E105 3:28 such as every: 8s..15s
simswarm: 1
nemesis: {between: 1s..9s, every: 0s..0s, for: 1s}
