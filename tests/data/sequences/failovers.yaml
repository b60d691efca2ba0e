# One leader after another loses power.
simswarm: 1
cluster: {managers: 3, workers: 1, engine: '28.5.2', node: {boot: 1s}}
events:
  - {at: 10s, crash: leader, for: 45s}
  - {at: 140s, crash: leader, for: 45s}
  - {at: 270s, crash: leader, for: 20s}
  - {at: 370s, crash: leader, for: 200s}
  - {at: 630s, crash: leader}
until: 690s
