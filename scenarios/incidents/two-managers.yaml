# moby/moby#34384 and docker's advice of odd numbers: two managers need both of them.
# The second manager doesn't help against a failure: it doubles the chance of one. With one of two
# gone there is no majority, exactly as with the only one gone.
simswarm: 1
name: two-managers
title: A second manager makes the swarm less reliable
cluster: {managers: 2, workers: 2, engine: "20.10"}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 2, placement: {constraints: [node.role == worker]}}}
events:
  - {id: half, at: 20s, crash: m2}
  - {id: asked, at: 45s, docker: --host m1 service scale web=4, may_fail: true}
  - {id: back, at: 2m, restart: m2}
expect:
  - {name: the leader steps down, eventually: "raft.leader == ''", after: half, within: 25s}
  - {name: nothing can be changed, always: "services.web.desired == 2", during: asked..back}
  - {name: the containers don't care, always: "services.web.healthy == 2", during: half..back}
  - {name: both are needed, leader_elected: {after: back, within: 40s}}
