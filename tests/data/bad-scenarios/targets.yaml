# expect: E130 9:21 did you mean 'random(2, workers)'?
# expect: E130 10:26 use a count of at least 1, or remove the event
# expect: E130 11:30 write multiple targets as a list: [m1, w2]
# expect: E130 12:25 SERVICE.SLOT, such as web.3; SERVICE.NODE for a global service
# expect: E130 13:23 a target is a node, leader, managers, zone=a, running(web), random(2, workers), …
simswarm: 1
stack: ./stacks/plain.yml
events:
  - {at: 1s, crash: 2 workers}
  - {at: 1s, pause: [m1, "random(0, workers)"]}
  - {at: 1s, drain: {target: "zone is a"}}
  - {at: 1s, container: web}
  - {at: 1s, restart: []}
