# Question: does the swarm stay available while the Docker package is upgraded on one node at a time?
# The expectations also held on Docker Engine 28; `simswarm validate` repeats that comparison.
simswarm: 1
name: engines-upgraded
title: Each node is drained, its engine is stopped and started, and it is activated again
cluster: {managers: 3, workers: 1, leader: m1, engine: "28"}
images:
  lab/web:v1: {pull: 0s, listen: 0s, sigterm: finish}
events:
  - {at: 1s, docker: service create --name web --replicas 4 lab/web:v1}
  - {id: worker, at: 10s, drain: w1, for: 22s}
  - {after: worker + 8s, crash: {target: w1, graceful: true}, for: 8s}
  - {id: follower, at: 35s, drain: m2, for: 22s}
  - {after: follower + 8s, crash: {target: m2, graceful: true}, for: 8s}
  - {id: last, at: 60s, drain: m1, for: 45s}
  - {id: stop, after: last + 8s, crash: {target: m1, graceful: true}, for: 8s}
until: 115s
expect:
  - {name: off the worker, converged: {after: worker + 1s, within: 7s, stable: 0s}}
  - {name: off the follower, converged: {after: follower + 1s, within: 7s, stable: 0s}}
  - {name: no election for a follower, raft: {leader_changes: 0, during: worker..last}}
  - {name: led again, leader_elected: {after: stop, within: 30s}}
  - {name: whole, at_end: "services.web.running == 4 && nodes.m1.status == 'ready'"}
