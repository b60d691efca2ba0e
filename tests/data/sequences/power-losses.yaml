# A follower loses power, for six lengths of time.
simswarm: 1
cluster: {managers: 3, workers: 1, engine: '28.5.2', node: {boot: 1s}}
events:
  - {at: 10s, crash: random(followers), for: 30s}
  - {at: 130s, crash: random(followers), for: 8s}
  - {at: 180s, crash: random(followers), for: 60s}
  - {at: 360s, crash: random(followers), for: 20s}
  - {at: 430s, crash: random(followers), for: 45s}
  - {at: 545s, crash: random(followers), for: 90s}
until: 720s
