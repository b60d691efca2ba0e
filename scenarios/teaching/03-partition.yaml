simswarm: 1
name: partition
title: The old leader is cut off with the minority
question: Two of five managers are cut off together with the old leader. Who may still decide?
stack: ./docker-stack.yml
cluster: {managers: 5, workers: 4, nodes: {w3: {labels: {disk: ssd}}}}
events:
  - {id: cut, at: 30s, partition: [[m1, m2, w1, w2], [m3, m4, m5, w3, w4]], for: 60s}
  - {id: minority, at: 35s, docker: --host m1 service scale web=2}
  - {id: majority, at: 65s, docker: --host m4 service scale web=9}
expect:
  - {name: the minority cannot write, eventually: "nodes.m1.last_command.error.contains('leader')", after: cut, within: 30s}
  - {name: the majority can, running: {service: web, exactly: 9, after: majority, within: 15s}}
  - {name: one truth after healing, converged: {after: cut + 60s, within: 3m}}
  - {always: "raft.leaders_in_same_term <= 1"}
  - {name: nothing committed is lost, raft: {committed_lost: 0}}
look_for: >-
  The minority's leader steps down and its clients are refused; the majority elects its own and goes on; when
  the network heals there is one truth again - after one more election, as Swarm has no pre-vote and the
  minority comes back with a higher term.
