# expect: E125 6:21 nest the key: converged: {within: …}
# expect: E125 7:27 always takes during
# expect: E125 8:27 at_end takes no other keys
simswarm: 1
expect:
  - {converged: {}, within: 10s}
  - {always: "time >= 0", within: 10s}
  - {at_end: "time >= 0", during: end}
