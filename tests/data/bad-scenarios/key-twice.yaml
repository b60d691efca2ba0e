# expect: E003 4:36 first defined on line 4
simswarm: 1
seed: 1
cluster: {managers: 3, workers: 2, managers: 5}
