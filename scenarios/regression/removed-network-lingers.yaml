simswarm: 1
name: removed-network-lingers
title: "A node lists a removed network until its last container there has ended (moby/moby#29293)"
cluster: {managers: 1, workers: 0}
events:
  - {at: 1s, docker: network create -d overlay front}
  - {at: 2s, docker: "service create --name web --network front web:1"}
  - {at: 15s, docker: service rm web}
  - {at: 15200ms, docker: network rm front}
  - {id: soon, at: 15500ms, docker: network ls}
  - {id: later, at: 25s, docker: network ls}
expect:
  - {eventually: "nodes.m1.last_command.command.contains('network ls') && nodes.m1.last_command.output.contains('front')", after: soon, within: 1s}
  - {eventually: "!nodes.m1.last_command.output.contains('front')", after: later + 500ms, within: 1s}
