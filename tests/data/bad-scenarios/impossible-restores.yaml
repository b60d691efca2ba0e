# expect: E124 17:22 back up a manager, such as m1
# expect: E124 18:30 stop it first, with `crash: m1`
# expect: E120 20:41 did you mean 'nightly'?
# expect: E124 21:41 name the id of an earlier backup event
# expect: E124 22:41 name the id of an earlier backup event
# expect: E124 23:31 restore it on m1, which stands for any machine with that address
# expect: E124 24:31 force a new cluster on m1, and let m2 join it
# expect: E124 25:54 name the id of an earlier docker event
# expect: E124 26:61 name the id of an earlier docker event
# expect: E124 27:61 name the id of an earlier docker event
simswarm: 1
cluster: {managers: 3, workers: 1}
events:
  - {id: nightly, at: 1s, backup: m1}
  - {id: other, at: 1s, backup: m2}
  - {id: later, after: down + 20s, backup: m1}
  - {at: 2s, backup: w1}
  - {at: 3s, restore: {node: m1, from: nightly}}
  - {id: down, at: 5s, crash: managers}
  - {at: 10s, restore: {node: m1, from: nigthly}}
  - {at: 10s, restore: {node: m1, from: down}}
  - {at: 10s, restore: {node: m1, from: later}}
  - {at: 10s, restore: {node: w1, from: nightly}}
  - {at: 10s, restore: {node: m2, from: other}}
  - {at: 10s, docker: {command: swarm unlock, input: nightly}}
  - {id: a, at: 10s, docker: {command: swarm unlock, input: a}}
  - {id: b, at: 10s, docker: {command: swarm unlock, input: key}}
  - {id: key, after: b, docker: swarm unlock-key -q}
