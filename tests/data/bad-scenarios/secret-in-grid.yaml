# expect: E172 3:16 give it one value under `env`, or rename it if it is no secret
simswarm: 1
sweep: {grid: {env.DB_PASSWORD: [a, b]}}
