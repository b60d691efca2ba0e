simswarm: 1
name: damaged-manager-joins-again
title: A manager with a damaged log is demoted, leaves, is removed, and joins again
cluster: {managers: 3, workers: 0, leader: m1}
stack: {services: {web: {image: "web:1", deploy: {mode: global}}}}
events:
  - {at: 5s, disk: {target: m3, corrupt: 50%}}
  - {at: 6s, crash: m3, for: 2s}
  - {id: info, at: 30s, docker: --host m3 info}
  - {id: list, at: 30s, docker: node ls}
  - {at: 32s, docker: node demote m3}
  - {at: 34s, docker: --host m3 swarm leave}
  - {at: 36s, docker: node rm m3}
  - {id: join, at: 38s, docker: "--host m3 swarm join --token $(docker swarm join-token -q manager) m1"}
expect:
  - {eventually: "nodes.m3.last_command.output.contains('Swarm: error')", after: info, within: 1s}
  - {eventually: "nodes.m3.last_command.output.contains('irreparable WAL error')", after: info, within: 1s}
  - {eventually: "nodes.m1.last_command.output.contains('Unreachable')", after: list, within: 1s}
  - {eventually: "raft.members_reachable == 2", after: list, within: 1s}
  - {eventually: "raft.members_reachable == 3", after: join, within: 10s}
  - {converged: {after: join + 5s, within: 15s}}
until: 65s
