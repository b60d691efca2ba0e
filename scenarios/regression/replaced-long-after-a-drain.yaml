simswarm: 1
name: replaced-long-after-a-drain
title: A task with a restart delay is replaced long after its node was drained, without any update
seed: 1000022
until: 35s170ms
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 5}}
    api: {image: "api:1", deploy: {replicas: 4}}
    db:
      image: "db:1"
      deploy: {replicas: 2, placement: {constraints: [node.labels.disk == ssd]}}
    flaky: {image: "flaky:1", deploy: {restart_policy: {delay: 1s, max_attempts: 4}}}
  configs: {tuning: {file: tuning}}
  x-simswarm: {files: {config: {tuning: {base64: eA==}}}}
cluster:
  leader: m1
  node: {boot: 0s}
  nodes:
    w1: {labels: {disk: ssd}, cpus: "4"}
    w2: {labels: {disk: ssd}, cpus: "4"}
    w3: {cpus: "4"}
  network: {profile: perfect}
  raft: {tick: 100ms}
images:
  "web:1": {stop: 4s}
  "web:2": {start: 1s}
  "flaky:1": {exit: {after: 1s, code: 1}}
events:
- {at: 5s, update: {service: web, image: "web:2"}}
- {at: 8s, for: 10s, crash: m1}
- {at: 25s, for: 5s, drain: w3}
- {at: 25s, scale: {web: 8, db: 4}}
- {id: fault-4, at: 20s, for: 4s, crash: {target: w1, lose: disk}}
