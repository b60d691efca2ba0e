# expect: E110 12:7 use only letters, digits, dots, - and _, because the name is used in file names
# expect: E103 13:8 quote it: "true"
# expect: E103 14:7
# expect: E103 15:18 enclose the value in [ ]
# expect: E103 15:28
# expect: E103 15:44
# expect: E103 17:14
# expect: E103 18:21
# expect: E103 19:5
# expect: E103 20:18
simswarm: 1
name: [a]
title: true
seed: one
cluster: {zones: a, nodes: [w1], managers: "3"}
events:
  - {at: 1s, crash: }
  - {at: 1s, scale: 3}
  - crash the leader
sweep: {measure: []}
