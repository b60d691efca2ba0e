# expect: E004 2:11 the only supported version is 1; write `simswarm: 1`
simswarm: 2
