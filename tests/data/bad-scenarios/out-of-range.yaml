# expect: E105 9:7
# expect: E105 10:21
# expect: E105 10:49
# expect: E105 12:27
# expect: E105 12:44 to block all traffic, use loss: 100% or a partition
# expect: E105 13:10
# expect: E105 14:27
simswarm: 1
seed: -1
cluster: {managers: 0, workers: 3, raft: {tick: 0s}}
events:
  - {at: 1s, link: {loss: 120%, bandwidth: 0mbit}}
  - {at: 9999999h, crash: leader}
  - {at: 1s, scale: {web: 1000000000000}}
