# expect: E140 8:35 equality is written ==
# expect: E140 9:36
# expect: E140 10:40 use &&, || and ! instead of 'and', 'or' and 'not'
# expect: E140 11:17 such as: services.web.running >= 3
simswarm: 1
stack: ./stacks/plain.yml
expect:
  - {always: services.web.running = 3}
  - always: services.web.running >=
  - {never: "services.web.running == 0 and time > 3"}
  - eventually: 7
