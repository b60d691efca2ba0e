# moby/moby#53632: "jobs orchestrator is not stopped on demotion, so replicated jobs run once per ex-leader"
# The jobs orchestrator is the only control loop that a manager doesn't stop when it loses leadership. A
# manager that becomes leader a second time runs two of them, so a backup that should run once runs twice,
# concurrently. When both tasks complete, there is one more completion than desired, and an unsigned
# subtraction underflows (moby/moby#42742): the job is rerun indefinitely.
# Workaround: restart the daemon of a manager that has lost leadership.
# This is one possible outcome: with other seeds, another manager leads at the end, or the job runs three times at once.
simswarm: 1
name: jobs-run-again
title: A backup job runs twice after a manager is re-elected leader
seed: 1
cluster: {managers: 3, workers: 2, engine: "29"}
images: {"backup:1": {pull: 1s, exit: {after: 30s, code: 0}}}
events:
  - {id: first, at: 10s, docker: service create --detach --mode replicated-job --name before backup:1}
  - {id: away, at: 60s, partition: [m1], for: 30s}
  - {id: others, after: away + 40s, partition: [m2], for: 30s}
  - {id: again, after: others + 45s, partition: [m3], for: 30s}
  - {id: second, at: 5m, docker: service create --detach --mode replicated-job --name after backup:1}
expect:
  - {name: once at first, always: "services.before.tasks <= 1", during: 11s..60s}
  - {name: m1 leads again, always: "raft.leader == 'm1'", during: 290s..end}
  - {name: now twice, eventually: "services.after.running == 2", after: second, within: 20s}
  - {name: and again and again, eventually: "services.after.completed >= 4", after: second, within: 90s}
