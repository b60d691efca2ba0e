# every key of the format at least once, in short and in long form
simswarm: 1
name: everything
title: Nothing is left out
seed: 7
until: 30m
x-defaults: &defaults {update_config: {parallelism: 1, delay: 500ms, monitor: 1m30s}}
x-trace: full
x-live: {images: {shop/web:1: localhost/web}}
stack:
  shop:
    version: "3.9"
    services:
      web: &web
        image: shop/web:1
        command: sh -c "echo 'a b'; sleep 1"
        entrypoint: [/bin/tini, --]
        environment: {MODE: prod, EMPTY: , LEVEL: 3, RATE: 1.50}
        labels: [tier=front, plain]
        hostname: "{{.Task.Slot}}"
        healthcheck: {test: curl -f localhost, interval: 2s, timeout: 1s, retries: 3, start_period: 5s}
        stop_grace_period: 20s
        stop_signal: SIGINT
        user: "1000:1000"
        working_dir: /srv
        init: true
        read_only: true
        tty: true
        isolation: default
        extra_hosts: ["db:10.0.0.9"]
        dns: 10.0.0.2
        dns_search: [example.com]
        sysctls: {net.ipv4.ip_forward: 1}
        cap_add: [NET_ADMIN]
        cap_drop: [ALL]
        ulimits: {nproc: 65535, nofile: {soft: 1024, hard: 2048}}
        logging: {driver: json-file, options: {max-size: 1m}}
        ports: ["80:8080", "9000-9002:9000-9002/udp", {target: 443, published: 8443, mode: host}]
        networks: [front]
        secrets: [pw, {source: key, target: tls/key.pem, uid: "70", gid: "70", mode: 0440}]
        configs: [{source: conf, target: /etc/app.conf}]
        volumes: ["data:/data", "/etc/hosts:/hosts:ro", {type: tmpfs, target: /tmp}]
        deploy:
          <<: *defaults
          mode: replicated
          replicas: 4
          labels: {live: "true"}
          endpoint_mode: vip
          rollback_config: {parallelism: 0, failure_action: continue, order: stop-first, max_failure_ratio: 0.25}
          restart_policy: {condition: on-failure, delay: 2s, max_attempts: 3, window: 1m}
          resources:
            limits: {cpus: "0.50", memory: 64m, pids: 50}
            reservations: {cpus: "0.25", memory: 32M, generic_resources: [{discrete_resource_spec: {kind: gpu, value: 1}}]}
          placement: {constraints: [node.role == worker], preferences: [{spread: node.labels.zone}], max_replicas_per_node: 2}
      agent: {image: "shop/agent:1", deploy: {mode: global}, healthcheck: {disable: true}}
    networks: {front: {driver: overlay}}
    volumes: {data: {}}
    secrets:
      pw: {name: password, labels: {of: db}, file: pw}
      key: {external: {name: tls-key}}
    configs: {conf: {file: conf}, there: {external: true}}
    x-simswarm:
      files:
        secret: {pw: {sha256: 3f9a1c, size: 12}}
        config: {conf: {base64: aGVsbG8=}}
  other: {services: {worker: {image: "shop/worker:${TAG:-2}"}}}
cluster:
  managers: 5
  workers: 4
  zones: [a, b]
  nodes:
    w1: {labels: {disk: ssd}, zone: c, cpus: 2, memory: 4g, generic: {gpu: 2}, service_time: 1ms}
    w2: {cpus: "0.5", generic: {fpga: [one, two]}, clock: {skew: -200ms, drift: 50ppm}}
  network: {profile: wan, loss: 0.1%}
  between_zones: {latency: 2ms..5ms, jitter: 500us, duplicate: 1%, reorder: 1%, bandwidth: 10mbit}
  raft: {tick: 500ms, election_tick: 12, heartbeat_tick: 2, snapshot_interval: 100, log_entries_for_slow_followers: 10}
  dispatcher_heartbeat: 3s
  task_history: 2
  engine: 20.10
images:
  shop/web:1: {pull: 2s..5s, start: {p50: 400ms, p99: 2s}, healthy: 3s, stop: 1s, exit: {after: 40m, code: 3}}
  shop/web:2: {pull: missing, start: fail, healthy: never, exit: 1h}
traffic: [{to: shop_web, rate: 50/s, via: ingress}, {to: labels.live==true, rate: 10/m, via: vip}]
events:
  - {id: first, at: 10s, note: begin}
  - {id: link, after: first + 5s, link: {from: managers, to: [w1, zone=a], loss: 5%, latency: 80ms, oneway: true}, for: 30s}
  - {id: cut, after: link, partition: [[m1, m2], [m3, workers]], for: 1m}
  - {id: alone, at: 3m, partition: minority}
  - {at: 4m, heal: alone}
  - {at: 4m, heal: all}
  - {at: 4m, heal: [[m1], [m2]]}
  - {at: 4m, heal: m1}
  - {every: 30s, crash: "random(2, workers)", for: 10s}
  - {every: {period: 20s..40s, start: 1m, until: 5m, times: 3}, pause: leader, for: 2s}
  - {id: edge, when: "services.shop_web.running >= 4 && !(nodes.m1.up)", crash: {target: [running(shop_web), labels.disk!=ssd], lose: disk}}
  - {at: 5m, restart: all}
  - {at: 5m, resume: followers}
  - {at: 5m, deploy: {extra: {services: {tool: {image: "shop/tool:1"}}}}}
  - {at: 5m, deploy: {stack: {services: {tool: {image: "shop/tool:2"}}}, name: extra, prune: true}}
  - {at: 5m, update: {service: shop_web, image: shop/web:2, replicas: 5, env: {A: 1}, labels: {live: "false"}, limits: {memory: 128m}, update_config: {order: start-first}, force: true}}
  - {at: 5m, update: {service: shop_web, command: [a, b], constraints: [node.labels.disk == ssd], reservations: {cpus: 0.1}, rollback_config: {delay: 1s}, restart_policy: {condition: none}, stop_grace_period: 5s}}
  - {at: 5m, scale: {shop_web: 6, other_worker: 0}}
  - {at: 5m, rollback: shop_web}
  - {at: 5m, remove: other_worker}
  - {at: 5m, remove: {service: [other_worker, shop_agent]}}
  - {at: 5m, drain: w1, for: 1m}
  - {at: 5m, pause_node: w2}
  - {at: 5m, activate: [w1, w2]}
  - {at: 5m, label: {w1: {disk: hdd, old: null}}}
  - {at: 5m, label: {target: workers, add: {rack: "1"}, remove: disk}}
  - {at: 5m, promote: w1}
  - {at: 5m, demote: m5}
  - {at: 5m, join: w9}
  - {at: 5m, join: {node: m9, role: manager}}
  - {at: 5m, leave: w9}
  - {at: 5m, remove: w9}
  - {at: 5m, docker: --host m1 service scale shop_web=2}
  - {at: 5m, docker: secret create late ./no-such-file}
  - {at: 5m, docker: {command: config create c c.txt, payload: {base64: aGVsbG8=}}}
  - {at: 5m, docker: {command: stack deploy -c x.yml more, stack: {services: {web: {image: web}}}}}
  - {at: 5m, docker: {command: "docker service create --name cron --replicas 0 shop/cron:1", retry: 300ms}}
  - {at: 5m, disk: {target: m1, slow: 20ms, error: 1%, corrupt: 0.1%}, for: 1m}
  - {at: 5m, disk: {target: m2, full: true}}
  - {at: 5m, clock: {target: m1, skew: 5s, drift: -20ppm, jump: -1s, late: 0ms..50ms}}
  - {at: 5m, crash: {target: m3, lose: unsynced, at_effect: 3}, for: 10s}
  - {at: 5m, slow: {target: [m3, w1], service_time: 5ms}, for: 10s}
  - {at: 5m, link: {from: m1, loss: 1%, burst: 20, mtu: 1k, drop: [AppendEntries, Heartbeat]}}
  - {at: 5m, link: {to: m1, hold: true, oneway: true}, for: 3s}
  - {at: 5m, image: {shop/web:1: {healthy: never, exit: never}}, for: 1m}
  - {at: 5m, image: {name: "shop/web:1", stop: 30s}}
  - {at: 5m, container: shop_web.3}
  - {at: 5m, container: {target: shop_agent.w1, exit: 137}}
nemesis: {between: 10m..12m, every: 8s..15s, pick: [crash, pause, slow, partition, link, disk, clock, operate], for: 3s..10s, keep_quorum: false}
expect:
  - {name: all, converged: {after: first, within: 1m, stable: 5s}}
  - converged: shop_web
  - leader_elected: 30s
  - leader_elected: {after: cut + 10s, within: 30s}
  - availability: {service: shop_web, min: 60%, max_downtime: 1s, failed_requests: 3, during: first..end}
  - running: {service: shop_web, at_least: 2, at_most: 8, during: link}
  - running: {service: shop_web, exactly: 6, image: shop/web:2, after: first, within: 1m}
  - spread: {service: shop_web, by: zone, max_difference: 2, after: nemesis, within: 1m}
  - update: {service: shop_web, state: completed, after: first, within: 5m}
  - raft: {leader_changes: 9, committed_lost: 0, during: nemesis}
  - placement: {service: shop_web, only: workers, never: [m1, zone=b], during: end}
  - exposure: {secret: key, only: running(shop_web), during: 1m..2m}
  - {name: never none, always: "services['shop_web'].running > 0", during: first..edge}
  - {never: "raft.leaders_in_same_term > 1", during: end}
  - {eventually: "services.other_worker.running == 1 || nodes.exists(n, nodes[n].leader)", after: first, within: 2m}
  - {at_end: "time > 60 && size(services.shop_web.images) >= 0"}
sweep:
  seeds: [1..3, 7]
  grid: {events.link.link.loss: [1%, 5%], cluster.raft.tick: [1s, 500ms], 'images["shop/web:1"].pull': [1s]}
  measure: [leader_changes, converged, never none]
