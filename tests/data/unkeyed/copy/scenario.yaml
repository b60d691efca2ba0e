simswarm: 1
name: my-swarm
title: A copy of a running swarm
begin: converged
stack: ./stack.yml
cluster:
  managers: 1
  workers: 0
  engine: 29.8.2
  client: 28.2.2
  dispatcher_heartbeat: 5s
  nodes: {m1: {cpus: "4", memory: 8g, platform: linux/x86_64}}
  task_history: 5
copy:
  nodes:
    m1: {id: qnomi6jzfi7ijzcmdiw3wqhyz, address: 10.20.0.11}
  # tasks: the nodes of the tasks that run, by slot. The other keys are those of `images`.
  # Omitted times, such as the pull and stop times, are assumptions. A failure lasts until the
  # service gets another image or command; `create: fail` is permanent. If your deploy fixes the
  # failure, remove it here.
  services:
    # measured: 1 task took 0s to run, including any image pull
    shop_web: {tasks: [m1], start: 0s}
