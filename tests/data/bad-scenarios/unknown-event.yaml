# expect: E120 8:13 did you mean 'crash'?
# expect: E132 9:20 nodes: m1, m2, m3, w1, w2, w3
# expect: E120 11:24 refer to an event by its id
# expect: E120 12:63 refer to an event by its id
simswarm: 1
events:
  - {id: crash, at: 10s, crash: leader}
  - {after: crahs + 5s, restart: all}
  - {at: 1m, heal: nothing-like-it}
expect:
  - converged: {after: back, within: 60s}
  - {always: "raft.leaders_in_same_term <= 1", during: crash..recovery}
