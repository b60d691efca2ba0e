# expect: E105 4:11 use a larger address pool, or smaller subnets
simswarm: 1
name: x
cluster: {address_pool: 10.0.0.0/24}
