# moby/moby#41250: "As soon as two of the three nodes are offline, the ability to manage the swarm is removed"
# Running containers keep running, but are no longer orchestrated: a container that exits is not replaced, and
# commands block and then fail. Once one of the two managers is back, the swarm catches up.
# Occasionally, as with seed 1, a healthy worker then keeps trying the dead manager until it is marked down.
simswarm: 1
name: quorum-lost
title: Quorum is lost when two of three managers fail
cluster: {managers: 3, workers: 2, leader: m1, engine: "20.10"}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 4, placement: {constraints: [node.role == worker]}}}
events:
  - {id: lost, at: 20s, crash: [m1, m2]}
  - {id: dies, at: 40s, container: {target: web.1, exit: 1}}
  - {id: asked, at: 45s, docker: --host m3 service scale web=6}
  - {id: back, at: 3m, restart: m2}
expect:
  - {name: a command is refused, eventually: "nodes.m3.last_command.error.matches('does not have a leader|DeadlineExceeded')", after: asked, within: 40s}
  - {name: the others go on, always: "services.web.healthy >= 3", during: lost..back}
  - {name: the dead one stays dead, always: "services.web.healthy == 3", during: 60s..180s}
  - {name: a majority again, leader_elected: {after: back, within: 40s}}
  - {name: it is replaced, running: {service: web, exactly: 4, seen_by: engines, after: back, within: 80s}}
