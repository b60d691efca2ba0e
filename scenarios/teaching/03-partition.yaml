simswarm: 1
name: partition
title: A partition leaves the old leader in the minority
question: >-
  Two of five managers, including the leader, are partitioned from the rest. Can that cause a split brain?
stack: ./docker-stack.yml
cluster: {managers: 5, workers: 4, leader: m1, nodes: {w3: {labels: {disk: ssd}}}}
events:
  - {id: cut, at: 30s, partition: [[m1, m2, w1, w2], [m3, m4, m5, w3, w4]], for: 60s}
  - {id: minority, at: 35s, docker: --host m1 service scale web=2}
  - {id: majority, at: 65s, docker: --host m4 service scale web=9}
expect:
  - {name: the minority cannot write, eventually: "nodes.m1.last_command.error.contains('leader')", after: cut, within: 30s}
  - {name: the majority can, eventually: services.web.running == 9, after: majority, within: 15s}
  - {name: one truth after healing, converged: {after: cut + 60s, within: 3m}}
  - {always: "raft.leaders_in_same_term <= 1"}
  - {name: nothing committed is lost, raft: {committed_lost: 0}}
look_for: >-
  No. The leader in the minority steps down and its clients' requests fail, while the majority elects a new
  leader and continues. Healing causes a second outage: Swarm has no pre-vote, so the minority returns with a
  higher term and deposes the leader. The minority's managers can't win an election, because their logs are
  out of date, but each of their campaigns raises the term again. Several campaigns can fail, until a manager
  from the majority campaigns with the highest term. Then all managers agree again.
