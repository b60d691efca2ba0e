simswarm: 1
name: dockerd-outlives-a-damaged-log
title: "dockerd starts despite a damaged Raft log; it is not a manager, and can leave (moby/swarmkit#3188)"
cluster: {managers: 1, workers: 0}
events:
  - {at: 5s, disk: {target: m1, corrupt: 50%}}
  - {at: 6s, crash: m1, for: 2s}
  - {id: ask, at: 20s, docker: --host m1 service ls}
  - {id: leave, at: 30s, docker: --host m1 swarm leave}
expect:
  - {eventually: "nodes.m1.last_command.error.contains('This node is not a swarm manager')", after: ask, within: 2s}
  - {eventually: "nodes.m1.last_command.output.contains('Node left the swarm')", after: leave, within: 2s}
until: 40s
