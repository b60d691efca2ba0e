# A follower's dockerd stops gracefully. Its host then refuses connections, so a partition stands
# for the time in which a machine that reboots is silent.
simswarm: 1
cluster: {managers: 3, workers: 1, engine: '28.5.2', node: {boot: 1s}}
events:
  - {at: 10s, crash: {target: m3, graceful: true}, for: 60s}
  - {at: 15s, partition: [[m3]], for: 53s}
  - {at: 130s, crash: {target: m3, graceful: true}, for: 30s}
  - {at: 135s, partition: [[m3]], for: 23s}
  - {at: 220s, crash: {target: m3, graceful: true}, for: 75s}
  - {at: 225s, partition: [[m3]], for: 68s}
  - {at: 355s, crash: {target: m3, graceful: true}, for: 45s}
  - {at: 360s, partition: [[m3]], for: 38s}
  - {at: 460s, crash: {target: random(followers), graceful: true}, for: 3s}
  - {at: 505s, crash: {target: random(followers), graceful: true}, for: 30s}
until: 585s
