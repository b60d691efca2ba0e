# expect: E142 7:14 add a comparison, such as … >= 1
# expect: E142 8:15 time is in seconds (a number), names and states are quoted strings
# expect: E141 9:27
simswarm: 1
stack: ./stacks/plain.yml
expect:
  - {always: services.web.running}
  - {always: "time > '5s'"}
  - {always: "time > 0 && length(raft.leader) > 1"}
