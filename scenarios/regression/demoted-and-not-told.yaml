simswarm: 1
name: demoted-and-not-told
title: Two managers are demoted, and the last one freezes before they are notified; they must not rejoin the Raft group
cluster: {managers: 3, workers: 2, leader: m1}
events:
  - {at: 300ms, demote: m3}
  - {at: 470ms, demote: leader}
  - {id: frozen, at: 530ms, pause: m2, for: 28s}
expect:
  - {name: no worker has a vote, always: "raft.members == 1", during: 5s..end}
  - {name: the last one leads, eventually: "raft.leader == 'm2'", after: 60s, within: 5s}
  - {name: they are workers, eventually: "nodes.m1.role == 'worker' && nodes.m3.role == 'worker'", after: 60s, within: 5s}
until: 90s
