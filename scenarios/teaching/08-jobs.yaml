simswarm: 1
name: jobs
title: Six reports, and one worker that keeps everybody waiting
question: How does a swarm run something to its end, rather than for ever?
cluster: {managers: 1, workers: 3}
stack:
  services:
    report: {image: "report:1", deploy: {mode: replicated-job, replicas: 6, restart_policy: {condition: on-failure}}}
    cleanup: {image: "cleanup:1", deploy: {mode: global-job}}
images: {"report:1": {exit: {after: 20s, code: 0}}, "cleanup:1": {exit: {after: 3s, code: 0}}}
events:
  - {id: dark, at: 10s, crash: w1, for: 90s}
expect:
  - {name: the other four are done in time, eventually: "services.report.completed >= 4", within: 30s}
  - {name: two wait for their worker, always: "services.report.completed < 6", during: 30s..100s}
  - {name: and are done again, eventually: "services.report.completed == 6", after: dark + 90s, within: 60s}
  - {name: never one too many, always: "services.report.completed <= 6", during: 1s..end}
look_for: >-
  Six tasks run until each has completed, and none is started again. One that fails is tried again. Those of a
  worker that lost power are waited for, however long, not done elsewhere.
