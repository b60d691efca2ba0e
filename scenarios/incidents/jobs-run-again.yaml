# moby/moby#53632: "jobs orchestrator is not stopped on demotion, so replicated jobs run once per ex-leader"
# The loop that looks after jobs is the only one that a manager doesn't stop when it loses the lead. Who
# leads for the second time has two, and a backup that was to run once runs twice, side by side. When
# both are complete, that is one more than wanted, and the difference of two unsigned numbers is enormous
# (moby/moby#42742): it begins again, for ever.
# Way out: restart the daemon of a manager that has lost the lead.
simswarm: 1
name: jobs-run-again
title: A backup runs twice, because its manager leads for the second time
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
