# expect: E172 3:16 set the variable under `env` instead, or rename it if it is not a secret
simswarm: 1
sweep: {grid: {env.DB_PASSWORD: [a, b]}}
