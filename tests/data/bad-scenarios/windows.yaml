# expect: E126 7:13
# expect: E126 9:35
# expect: E126 10:35
# expect: E110 11:35 write an event's id, or a start and an end separated by '..': good..end
simswarm: 1
events:
  - {after: nemesis + 1s, note: there is none}
expect:
  - {always: "time >= 0", during: 2m..30s}
  - {always: "time >= 0", during: end..2m}
  - {always: "time >= 0", during: a b}
