# A generated hunt, saved so that changes to the generators don't alter it.
simswarm: 1
name: unusual-55002478
seed: 55002478
until: 32s
stack:
  services:
    s1:
      image: "flaky:1"
      secrets: [spare]
      configs: [other]
      deploy:
        replicas: 4
        placement: {constraints: [node.labels.disk==ssd], max_replicas_per_node: 1}
        resources: {reservations: {memory: 3G}}
        update_config:
          parallelism: 2
          delay: 0s
          monitor: 500ms
          order: start-first
          failure_action: rollback
        rollback_config:
          parallelism: 2
          delay: 500ms
          monitor: 4s
          order: stop-first
          failure_action: pause
          max_failure_ratio: 0.6
        endpoint_mode: dnsrr
    s2:
      image: "brief:1"
      configs: [other]
      deploy:
        replicas: 7
        mode: replicated-job
        placement: {constraints: [node.role==worker]}
        resources:
          reservations: {cpus: "1.5", memory: 500M}
          limits: {cpus: "3", memory: 4G}
    s3:
      image: "brief:1"
      secrets: [spare]
      deploy:
        mode: global-job
        resources: {reservations: {memory: 3G}}
        restart_policy: {delay: 0s, condition: any}
        endpoint_mode: dnsrr
    s4:
      image: "good:2"
      secrets: [key, spare]
      healthcheck: {test: "true", interval: 2s, retries: 2}
      deploy:
        replicas: 8
        resources:
          reservations: {cpus: "0.5", memory: 1500M}
          limits: {cpus: "3", memory: 4G}
        update_config:
          parallelism: 3
          delay: 0s
          monitor: 4s
          order: start-first
          failure_action: continue
          max_failure_ratio: 0.6
        rollback_config:
          parallelism: 2
          delay: 2s
          monitor: 500ms
          order: start-first
          failure_action: pause
          max_failure_ratio: 0.3
    s0:
      image: "good:1"
      entrypoint: [serve]
      command: [all]
      environment: {SLOT: "{{.Task.Slot}}"}
      hostname: "on-{{.Node.Hostname}}"
      labels: {tier: front}
      user: "1000"
      stop_signal: SIGINT
      logging: {driver: local}
      volumes: ["data:/data:ro"]
      configs: [{source: tuning, target: /etc/first, uid: "1000", mode: 288}]
      deploy:
        replicas: 4
        update_config:
          parallelism: 0
          monitor: 12s
          max_failure_ratio: 0.3
          failure_action: pause
    s9:
      image: "good:1"
      deploy:
        replicas: 2
        update_config:
          parallelism: 2
          delay: 1s
          monitor: 1s
          order: start-first
          failure_action: pause
        rollback_config:
          parallelism: 1
          delay: 0s
          monitor: 3s
          order: stop-first
          failure_action: pause
  networks: {front: {}, back: {}}
  volumes: {data: {}, cache: {}}
  secrets: {key: {file: key}, spare: {file: spare}}
  configs: {tuning: {file: tuning}, other: {file: other}}
  x-simswarm:
    files:
      secret:
        key:
          sha256: "0000000000000000000000000000000000000000000000000000000000000000"
          size: 8
        spare:
          sha256: "0000000000000000000000000000000000000000000000000000000000000000"
          size: 8
      config: {other: {base64: eA==}, tuning: {base64: eA==}}
cluster:
  managers: 1
  workers: 4
  zones: [a, b]
  node: {boot: 0s}
  nodes:
    m1: {cpus: "3", memory: 4294967296}
    w1: {cpus: "3", memory: 4294967296, labels: {disk: ssd}, generic: {gpu: 2}}
    w2: {cpus: "3", memory: 4294967296}
    w3: {cpus: "3", memory: 4294967296, labels: {disk: ssd}}
    w4: {cpus: "3", memory: 4294967296}
  raft:
    tick: 400ms
    election_tick: 3
    snapshot_interval: 105
    log_entries_for_slow_followers: 0
  dispatcher_heartbeat: 2s
  task_history: 1
  long_timers: {speedup: 1000, cert_expiry: 12h}
  engine: "29"
images:
  "good:1": {pull: 300ms, start: 200ms, listen: 0s}
  "good:2": {pull: 300ms, start: 200ms..1s, listen: 0s}
  "slow:1": {pull: 300ms, start: 1s500ms, listen: 0s, stop: 2s}
  "deaf:1": {pull: 300ms, listen: 0s, stop: 30s}
  "brief:1": {pull: 300ms, start: 200ms, listen: 0s, exit: {after: 1s..4s}, job: 1s}
  "flaky:1":
    pull: 300ms
    start: 200ms
    listen: 0s
    exit: {after: 1s..4s, code: 1}
    job: 1s
  "sick:1": {pull: 300ms, start: 200ms, healthy: never}
  "broken:1": {pull: 300ms, start: fail}
  "absent:1": {pull: missing}
events:
- {at: 1s, may_fail: true, docker: network create --driver overlay mesh}
- {at: 7s200ms, may_fail: true, container: {target: s1.3, exit: 0}}
- {at: 8s300ms, may_fail: true, docker: "service update --image good:2 s0"}
- {at: 8s300ms, may_fail: true, docker: "service update --image good:2 s9"}
- {at: 10s700ms, may_fail: true, docker: "service create --name job57 --mode replicated-job --replicas 2 --max-concurrent 2 flaky:1"}
- {at: 13s, may_fail: true, docker: "service update --force --constraint-add node.labels.disk==ssd --publish-add published=8104,target=81,mode=ingress s4"}
- {at: 14s200ms, may_fail: true, docker: service rm s4}
- {at: 14s300ms, may_fail: true, label: {target: w3, remove: [disk]}}
- {at: 14s300ms, may_fail: true, container: {target: s0.1, exit: 1}}
- {at: 14s700ms, may_fail: true, docker: swarm update --snapshot-interval 85}
- {at: 15s900ms, may_fail: true, docker: "service update --publish-add published=8103,target=81,mode=host s3"}
- {at: 17s300ms, may_fail: true, docker: {command: node update --label-add disk=ssd w3, retry: 1s}}
- {at: 18s100ms, may_fail: true, docker: service logs s3}
- {at: 18s100ms, may_fail: true, docker: service ps s3}
- {at: 18s300ms, may_fail: true, container: {target: s0.3, exit: 1}}
- {at: 19s300ms, may_fail: true, container: {target: s0.4, exit: 1}}
- {id: calm, at: 26s, may_fail: true, image: {"brief:1": {exit: {after: never}}, "flaky:1": {exit: {after: never}}, "sick:1": {healthy: 500ms}, "broken:1": {start: 200ms}, "absent:1": {pull: 300ms}}}
- {id: fault-1, at: 5s831ms, for: 89ms, may_fail: true, partition: [[w3]]}
- {id: fault-2, at: 9s778ms, for: 423ms, may_fail: true, crash: {target: w3, lose: nothing}}
- {id: fault-3, at: 18s420ms, for: 406ms, may_fail: true, disk: {target: w2, full: true}}
- {id: fault-4, when: "services.s1.versions > 1 || services.s2.versions > 1 || services.s3.versions > 1 || services.s4.versions > 1 || services.s0.versions > 1 || services.s9.versions > 1", for: 3s900ms, may_fail: true, partition: [[leader]]}
- {id: fault-5, at: 3s, for: 12s, may_fail: true, crash: w4}
