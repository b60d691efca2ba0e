# The leader or a follower is cut off.
simswarm: 1
cluster: {managers: 3, workers: 1, engine: '28.5.2', node: {boot: 1s}}
events:
  - {at: 10s, partition: [[leader]], for: 30s}
  - {at: 140s, partition: [[leader]], for: 60s}
  - {at: 330s, partition: [[random(followers)]], for: 30s}
  - {at: 460s, partition: [[random(followers)]], for: 60s}
  - {at: 640s, partition: [[random(followers)]], for: 5s}
until: 690s
