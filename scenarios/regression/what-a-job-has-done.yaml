simswarm: 1
name: what-a-job-has-done
title: A job is rerun while a task of its first run is lost with its node, and its completed work still counts
seed: 1
cluster: {managers: 1, workers: 1, task_history: 1}
images: {"job:1": {exit: {after: 2s}}}
events:
  - {at: 1s, docker: service create --name job --mode replicated-job --replicas 4 --max-concurrent 2 job:1}
  - {at: 3500ms, for: 1s, crash: {target: w1, lose: disk}}
  - {id: again, at: 20s, docker: service update --force job}
expect:
  - {converged: {after: again, within: 30s}}
