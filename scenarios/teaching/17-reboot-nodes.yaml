simswarm: 1
name: reboot-nodes
title: Two workers and a manager are rebooted, one at a time
question: How do you reboot nodes one after another and keep the services up?
stack: ./docker-stack.yml
cluster: {managers: 3, workers: 4, nodes: {w1: {labels: {disk: ssd}}, w2: {labels: {disk: ssd}}}}
events:
  - {id: workers, at: 30s, patch: {target: [w1, w2], down: 90s}}
  - {id: demote-m1, after: workers, docker: node demote m1}
  - {id: manager, after: demote-m1 + 5s, patch: {target: m1, down: 90s}}
  - {id: promote-m1, after: manager, promote: m1}
expect:
  - {name: one task short at most, running: {service: api, at_least: 2, during: 30s..end}}
  - {name: a majority of managers is always up, always: "raft.members_reachable * 2 > raft.members"}
  - {name: m1 is a manager again, eventually: "raft.members == 3", after: promote-m1, within: 30s}
  - {name: everything runs in the end, converged: {after: promote-m1, within: 60s}}
look_for: >-
  Drain the node, wait until it is empty, reboot it, activate it, and only then move on to the next node. The
  `patch` action does this. A manager is demoted first, so that the others keep quorum without it. Draining
  doesn't wait for replacements, so a service briefly runs with one task fewer.
