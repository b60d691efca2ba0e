simswarm: 1
name: global-service
title: A global service runs exactly one task per node
question: What is a global service, and what does draining or losing a node do to it?
cluster: {managers: 1, workers: 4}
stack:
  services:
    agent: {image: "agent:1", deploy: {mode: global}}
events:
  - {id: out, at: 20s, drain: w1}
  - {id: in, at: 40s, activate: w1}
  - {id: dark, at: 60s, crash: w2, for: 60s}
expect:
  - {name: one on each of five, running: {service: agent, exactly: 5, within: 10s}}
  - {name: none on a drained node, eventually: "nodes.w1.tasks == 0", after: out, within: 5s}
  - {name: back with the node, eventually: "nodes.w1.tasks == 1", after: in, within: 5s}
  - {name: nobody stands in, always: "services.agent.max_per_node <= 1", during: 5s..end}
  - {name: whole in the end, converged: {after: dark + 60s, within: 40s}}
look_for: >-
  A global service runs one task on every eligible node, including managers. A drained node loses its task,
  and gets a new one when it is active again. The task of a node that is down is not replaced elsewhere.
