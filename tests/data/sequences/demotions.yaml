# A follower is demoted while it is down, then before it loses power, and finally not at all.
simswarm: 1
cluster: {managers: 3, workers: 1, engine: '28.5.2', node: {boot: 1s}}
events:
  - {at: 10s, crash: m3, for: 60s}
  - {at: 35s, demote: m3}
  - {at: 140s, promote: m3}
  - {at: 180s, demote: m2}
  - {at: 225s, crash: m2, for: 60s}
  - {at: 315s, promote: m2}
  - {at: 355s, crash: random(followers), for: 28s}
until: 470s
