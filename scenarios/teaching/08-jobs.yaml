simswarm: 1
name: jobs
title: A job with six tasks is held up by one failed worker
question: How does a swarm run a task to completion, rather than indefinitely?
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
  Six tasks run to completion, and completed tasks are not restarted. A task that fails is retried. Tasks on a
  worker that lost power are not rescheduled: the job waits for them indefinitely.
