# moby/moby#26491: "Start 3 Docker Swarm managers, then kill 2, then create a new 1: you get stuck because the quorum has been lost"
# No node can join a swarm that has lost quorum. `--force-new-cluster` lets the last manager continue alone,
# with its own copy of the services, secrets and nodes. New managers then join it, and the failed managers are
# removed. The times are one possible outcome: with other seeds, the new tasks take a few seconds longer.
simswarm: 1
name: force-new-cluster
title: Two of three managers are destroyed, and the survivor forces a new cluster
seed: 1
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 6, placement: {constraints: [node.role == worker]}}}
events:
  - {id: lost, at: 20s, crash: {target: [m1, m2], lose: disk}}
  - {id: stuck, at: 40s, join: {node: m4, role: manager}, may_fail: true}
  - {id: alone, at: 90s, docker: --host m3 swarm init --force-new-cluster}
  - {id: scaled, at: 95s, docker: --host m3 service scale web=9}
  - {id: fifth, at: 100s, join: {node: m5, role: manager}}
  - {id: tidy, at: 150s, docker: --host m3 node rm m1 m2}
expect:
  - {name: nobody decides who may join, always: "raft.leader == ''", during: 25s..alone}
  - {name: one manager is a majority of one, eventually: "raft.leader == 'm3' && raft.members == 1", after: alone, within: 1s}
  - {name: it has kept everything, running: {service: web, exactly: 9, after: scaled, within: 10s}}
  - {name: three again, eventually: "raft.members == 3", after: fifth, within: 40s}
  - {name: nothing agreed was lost, raft: {committed_lost: 0}}
  - {name: nobody missed a container, always: "services.web.healthy >= 6", during: lost..end}
