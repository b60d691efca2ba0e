# moby/moby#35637: "If a service is restarted a lot, dead containers remain more than thousands"
# A service that exits immediately is restarted indefinitely. Each attempt creates a task, a container and
# several Raft log entries. The task history limit (5) keeps old tasks from accumulating.
simswarm: 1
name: crash-loop-history
title: A service in a crash loop is restarted indefinitely
cluster: {managers: 3, workers: 3, engine: "20.10"}
stack:
  services:
    broken: {image: "broken:1", deploy: {replicas: 3, restart_policy: {delay: 1s}}}
    bounded: {image: "broken:1", deploy: {replicas: 1, restart_policy: {delay: 1s, max_attempts: 3}}}
images: {"broken:1": {pull: 0s, start: 200ms, exit: {after: 300ms, code: 1}}}
until: 3m
expect:
  - {name: it is still being restarted, eventually: "services.broken.running > 0", after: 170s}
  - {name: the history is cut, always: "services.broken.failed <= 21", during: 1s..end}
  - {name: a limit ends the loop, always: "services.bounded.failed <= 4", during: 1s..end}
  - {name: for good, at_end: "services.bounded.tasks == 0"}
