simswarm: 1
name: reboot-nodes
title: Two workers and a manager are rebooted, one at a time
question: How do you reboot nodes one after another and keep the services up?
stack: ./docker-stack.yml
cluster: {managers: 3, workers: 4, nodes: {w1: {labels: {disk: ssd}}, w2: {labels: {disk: ssd}}}}
events:
  - {id: drain-w1, at: 30s, drain: w1}
  - {id: reboot-w1, when: "nodes.w1.tasks == 0 && nodes.w1.availability == 'drain'", crash: w1, for: 90s}
  - {id: activate-w1, after: reboot-w1 + 95s, activate: w1}
  - {id: drain-w2, after: activate-w1 + 10s, drain: w2}
  - {id: reboot-w2, when: "nodes.w2.tasks == 0 && nodes.w2.availability == 'drain'", crash: w2, for: 90s}
  - {id: activate-w2, after: reboot-w2 + 95s, activate: w2}
  - {id: demote-m1, after: activate-w2 + 10s, docker: node demote m1}
  - {id: drain-m1, after: demote-m1 + 5s, drain: m1}
  - {id: reboot-m1, when: "nodes.m1.tasks == 0 && nodes.m1.availability == 'drain'", crash: m1, for: 90s}
  - {id: activate-m1, after: reboot-m1 + 95s, activate: m1}
  - {id: promote-m1, after: activate-m1 + 10s, promote: m1}
expect:
  - {name: one task short at most, running: {service: api, at_least: 2, during: drain-w1..end}}
  - {name: a majority of managers is always up, always: "raft.members_reachable * 2 > raft.members"}
  - {name: m1 is a manager again, eventually: "raft.members == 3", after: promote-m1, within: 30s}
  - {name: everything runs in the end, converged: {after: promote-m1, within: 60s}}
look_for: >-
  Drain, wait until the node is empty, reboot, activate, and only then the next one. A manager is demoted
  first, so that the others remain a majority without it. Draining doesn't wait for replacements, so a service
  runs with a task less for a moment.
