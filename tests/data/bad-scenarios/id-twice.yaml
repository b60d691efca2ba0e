# expect: E122 5:10 event number 1 already has this id
simswarm: 1
events:
  - {id: crash, at: 10s, crash: m1}
  - {id: crash, at: 20s, crash: m2}
