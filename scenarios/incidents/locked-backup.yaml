# moby/moby#36852: "docker swarm init --force-new-cluster --autolock fails"
# The reporter forced a new cluster on a running manager of an autolocked swarm. Docker answered that the swarm must be
# unlocked, and then that the node is not part of a swarm. Here the same failure spoils a restore that had already
# succeeded: a swarm's only manager leads as soon as it is unlocked, and doesn't need `--force-new-cluster`.
simswarm: 1
name: locked-backup
title: Forcing a new cluster stops a restored manager with autolock
seed: 1
cluster: {managers: 1, workers: 1, engine: "20.10"}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 2, placement: {constraints: [node.role == worker]}}}
events:
  - {at: 10s, docker: swarm update --autolock}
  - {id: key, at: 15s, docker: swarm unlock-key -q}
  - {id: nightly, at: 20s, backup: m1}
  - {id: lost, at: 30s, crash: {target: m1, lose: disk}}
  - {at: 40s, restore: {node: m1, from: nightly}}
  - {at: 40s, restart: m1}
  - {id: unlocked, at: 50s, docker: {command: --host m1 swarm unlock, input: key}}
  - {id: forced, at: 70s, docker: --host m1 swarm init --force-new-cluster, may_fail: true}
  - {id: again, at: 80s, docker: {command: --host m1 swarm unlock, input: key}, may_fail: true}
expect:
  - {name: the restored manager leads, eventually: "raft.leader == 'm1'", after: unlocked, within: 5s}
  - {name: the new cluster is refused, eventually: "events.forced.error.contains('Swarm is encrypted')"}
  - {name: nothing is left to unlock, eventually: "events.again.error.contains('not part of a swarm')"}
  - {name: the swarm has no leader, always: "raft.leader == ''", during: again..end}
  - {name: the containers keep running, always: "services.web.healthy == 2", during: lost..end}
until: 90s
