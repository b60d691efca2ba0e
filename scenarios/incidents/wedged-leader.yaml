# moby/swarmkit#1658: a leader that can't write any more still sends heartbeats, so nobody replaces it
# Here a tunnel between two sites passes only small packets: heartbeats arrive, but log entries don't.
# Commands time out for half a minute. The leader then detects that its store is stalled, and transfers
# leadership to a manager that has its complete log and better connectivity. The commands that had timed out
# are then applied after all.
# This is one possible outcome: with other seeds, the leader picks a manager behind the tunnel, and stays stalled.
simswarm: 1
name: wedged-leader
title: The leader sends heartbeats, but can't replicate its writes
seed: 1
cluster: {managers: 5, workers: 2, leader: m1, engine: "20.10"}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 2, placement: {constraints: [node.role == worker]}}}
events:
  - {id: tunnel, at: 20s, link: {from: m1, to: [m3, m4, m5], mtu: 300b}}
  - {id: asked, at: 30s, docker: --host m1 service scale web=4}
expect:
  - {name: the command times out, eventually: "nodes.m1.last_command.error.contains('DeadlineExceeded')", after: asked, within: 25s}
  - {name: nobody stands for election, always: "raft.leader == 'm1'", during: 20s..60s}
  - {name: the leader hands over, eventually: "raft.leader == 'm2'", after: asked, within: 32s}
  - {name: the change is made all the same, running: {service: web, exactly: 4, after: asked, within: 40s}}
