# moby/moby#34384 and Docker's advice to use an odd number of managers: a quorum of two needs both.
# A second manager adds no fault tolerance, and doubles the probability of a failure. Losing one of two
# managers loses quorum, exactly like losing the only manager.
simswarm: 1
name: two-managers
title: With two managers, each is a single point of failure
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
