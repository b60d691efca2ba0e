# Fuzzes a complete swarm with fault injection: `python -m tools.fuzz`. Most seeds generate their own
# settings, services and commands. Seeds 1, 16, 32, ... add faults to this scenario, in which clients send
# requests continuously.
simswarm: 1
name: control-plane
title: Every kind of service, with a continuous stream of operator commands
cluster:
  managers: 3
  workers: 3
  raft: {tick: 200ms, election_tick: 5, snapshot_interval: 100, log_entries_for_slow_followers: 10}
  dispatcher_heartbeat: 1s
  task_history: 1
  node: {boot: 0s}  # shortened like the ticks, so that more happens in a minute
  nodes:
    w1: {labels: {disk: ssd}}
    w2: {labels: {disk: ssd}}
images:
  "web:1": {stop: 2s}
  "web:2": {start: 1s}
  "web:bad": {exit: {after: 1s, code: 1}}
  "flaky:1": {exit: {after: 1s, code: 1}}
  "job:1": {exit: {after: 2s}}
stack:
  services:
    web:
      image: "web:1"
      ports: ["8000:80"]
      networks: {front: {aliases: [shop]}}
      healthcheck: {test: "true", interval: 500ms, retries: 10}  # it listens after 2 s
      deploy:
        replicas: 4
        placement: {max_replicas_per_node: 2}
        update_config: {parallelism: 2, delay: 500ms, monitor: 2s, failure_action: rollback}
    api:
      image: "api:1"
      ports: [{target: 80, published: 8080, mode: host}]
      networks: [front, back]
      deploy: {replicas: 3, restart_policy: {delay: 1s}, update_config: {parallelism: 2, monitor: 2s}}
    db:
      image: "db:1"
      networks: [back]
      deploy:
        replicas: 2
        endpoint_mode: dnsrr
        placement: {constraints: [node.labels.disk == ssd]}
        resources: {reservations: {cpus: "2"}}
    log: {image: "log:1", deploy: {mode: global}}
    flaky: {image: "flaky:1", configs: [tuning], deploy: {replicas: 2, restart_policy: {delay: 1s, max_attempts: 4}}}
  networks: {front: {}, back: {}}
  configs: {tuning: {file: tuning}}
  x-simswarm: {files: {config: {tuning: {base64: "eA=="}}}}
traffic: [{to: web, rate: 2/s}]
events:
  - {at: 3s, docker: {command: service create --name job --mode replicated-job --replicas 4 --max-concurrent 2 job:1, retry: 1s}}
  - {at: 5s, update: {service: web, image: "web:2"}}
  - {at: 7s, crash: leader, for: 5s}
  # a short name might be a prefix of another node's id, and the wrong node would be removed
  - {at: 10s, join: {node: newcomer, role: worker}}
  - {at: 14s, docker: {command: swarm ca --rotate, retry: 1s}}
  - {at: 16s, drain: w3, for: 5s}
  - {at: 18s, scale: {web: 6, db: 4}}
  - {at: 22s, scale: {web: 3, db: 2}}
  - {at: 23s, label: {target: w1, remove: disk}}
  - {at: 26s, label: {w1: {disk: ssd}}}
  - {at: 27s, docker: {command: node rm --force newcomer, retry: 1s}}
  - {at: 28s, docker: service update --constraint-add node.labels.none!=x api}
  - {at: 29s, container: {target: api.1, exit: 0}}
  - {at: 30s, crash: newcomer, for: 2s}
  - {at: 31s, update: {service: web, image: "web:bad"}, may_fail: true}
  - {at: 35s, crash: newcomer}  # a forcibly removed node would keep its containers running
  - {at: 36s, docker: {command: service rm flaky, retry: 1s}}
  - {at: 38s, docker: {command: node demote m3, retry: 1s}}
until: 48s
expect:
  - raft: {committed_lost: 0}  # the outcome checks cover everything else
