# Services that an engine refuses, and similar ones that it runs. `python -m tools.container_checks`
# records what becomes of their tasks.
version: "3.9"
x-base: &b
  image: busybox:latest
  command: ["true"]
  networks: [bridge]
  deploy: {restart_policy: &once {condition: none}}
services:
  plain: {<<: *b}

  host: {<<: *b, networks: [host]}
  host-and-overlay: {<<: *b, networks: [host, overlay]}
  host-and-later-overlay: {<<: *b, networks: [host, later]}
  host-and-bridge: {<<: *b, networks: [host, bridge]}
  host-and-ingress: {<<: *b, networks: [host], ports: ["31801:80"]}
  host-and-host-port: {<<: *b, networks: [host], ports: [{target: 80, published: 31802, mode: host}]}
  host-with-alias: {<<: *b, networks: {host: {aliases: [a]}}}
  host-with-hostname: {<<: *b, networks: [host], hostname: a, dns: [10.0.0.1], extra_hosts: ["a:10.0.0.1"]}
  bridge-with-alias: {<<: *b, networks: {bridge: {aliases: [a]}}}
  bridge-and-overlay: {<<: *b, networks: [bridge, overlay]}
  port-too-high: {<<: *b, ports: [{target: 70000, published: 31803, mode: host}]}
  published-too-high: {<<: *b, ports: [{target: 80, published: 70000, mode: host}]}

  target-relative: {<<: *b, volumes: ["data:data"]}
  target-root: {<<: *b, volumes: ["data:/"]}
  target-root-unclean: {<<: *b, volumes: [{type: tmpfs, target: /a/..}]}
  target-twice: {<<: *b, volumes: ["data:/a", "/tmp:/a/"]}
  target-proc: {<<: *b, volumes: ["/tmp:/proc"]}
  target-in-proc: {<<: *b, volumes: ["/tmp:/proc/sys"]}
  proc-over-proc: {<<: *b, volumes: ["/proc/meminfo:/proc/meminfo:ro"]}
  proc-elsewhere: {<<: *b, volumes: ["/proc:/host/proc:ro", "/sys:/sys:ro", "/:/rootfs:ro"]}
  bind-missing: {<<: *b, volumes: ["/nowhere:/a"]}
  bind-template: {<<: *b, volumes: [{type: bind, source: "/nowhere/{{.Task.Slot}}", target: /a}]}
  bind-root-private: {<<: *b, volumes: [{type: bind, source: /, target: /a, bind: {propagation: rprivate}}]}
  npipe: {<<: *b, volumes: [{type: npipe, source: /a, target: /a}]}
  unnamed-read-only: {<<: *b, volumes: [{type: volume, target: /a, read_only: true}]}
  tmpfs: {<<: *b, volumes: [{type: tmpfs, target: /a, read_only: true, tmpfs: {size: 1}}]}
  volume-absolute: {<<: *b, volumes: ["absolute:/a"]}
  volume-short: {<<: *b, volumes: ["short:/a"]}
  volume-slash: {<<: *b, volumes: ["slash:/a"]}
  volume-slash-local: {<<: *b, volumes: ["slash-local:/a"]}
  volume-unknown-option: {<<: *b, volumes: ["unknown-option:/a"]}
  volume-no-type: {<<: *b, volumes: ["no-type:/a"]}
  volume-no-device: {<<: *b, volumes: ["no-device:/a"]}
  volume-bad-size: {<<: *b, volumes: ["bad-size:/a"]}
  volume-empty-device: {<<: *b, volumes: ["empty-device:/a"]}
  volume-cifs-port: {<<: *b, volumes: ["cifs-port:/a"]}
  volume-tmpfs: {<<: *b, volumes: ["memory:/a"]}
  volume-folder: {<<: *b, volumes: ["folder:/a"]}
  volume-folder-missing: {<<: *b, volumes: ["folder-missing:/a"]}

  secret: {<<: *b, secrets: [secret]}
  secret-read-only-root: {<<: *b, read_only: true, secrets: [secret], configs: [{source: config, target: /a/b}]}
  secret-over-config: {<<: *b, secrets: [{source: secret, target: /a}], configs: [{source: config, target: /a}]}
  secret-in-volume: {<<: *b, volumes: ["data:/run/secrets"], secrets: [secret]}
  secret-in-read-only-tmpfs: {<<: *b, volumes: [{type: tmpfs, target: /a, read_only: true}], secrets: [{source: secret, target: /a/b}]}
  secret-over-volume: {<<: *b, volumes: ["data:/a"], secrets: [{source: secret, target: /a}]}
  secret-in-secret: {<<: *b, secrets: [{source: secret, target: /a}], configs: [{source: config, target: /a/b}]}
  volume-in-secret: {<<: *b, volumes: ["data:/run/secrets/secret/a"], secrets: [secret]}
  secret-over-tmpfs: {<<: *b, volumes: [{type: tmpfs, target: /a}], secrets: [{source: secret, target: /a}]}
  secret-over-file: {<<: *b, volumes: ["/etc/passwd:/a"], secrets: [{source: secret, target: /a}]}
  secret-owner-name: {<<: *b, secrets: [{source: secret, uid: www}]}
  config-group-name: {<<: *b, configs: [{source: config, gid: www}]}
  config-at-root: {<<: *b, configs: [{source: config, target: /}]}
  config-at-folder: {<<: *b, configs: [{source: config, target: /a/}]}

  memory-5m: {<<: *b, deploy: {restart_policy: *once, resources: {limits: {memory: 5M}}}}
  memory-reserved-more: {<<: *b, deploy: {restart_policy: *once, resources: {limits: {memory: 32M}, reservations: {memory: 64M}}}}
  cpus-all: {<<: *b, deploy: {restart_policy: *once, resources: {limits: {cpus: "2"}}}}
  cpus-too-many: {<<: *b, deploy: {restart_policy: *once, resources: {limits: {cpus: "2.01"}}}}
  cpus-least: {<<: *b, deploy: {restart_policy: *once, resources: {limits: {cpus: "0.01"}}}}
  cpus-too-few: {<<: *b, deploy: {restart_policy: *once, resources: {limits: {cpus: "0.005"}}}}

  directory-relative: {<<: *b, working_dir: app}
  directory-new: {<<: *b, working_dir: /a/../b/}
  signal-unknown: {<<: *b, stop_signal: SIGNOPE}
  signal-zero: {<<: *b, stop_signal: "0"}
  signal-number: {<<: *b, stop_signal: "99"}
  signal-lower: {<<: *b, stop_signal: winch}
  signal-realtime: {<<: *b, stop_signal: SIGRTMIN+3}
  signal-realtime-too-high: {<<: *b, stop_signal: SIGRTMIN+16}
  env-no-name: {<<: *b, environment: ["=a"]}
  env-odd: {<<: *b, environment: ["a b=c", "1.a="]}
  no-command: {<<: *b, entrypoint: [""], command: []}
  no-entrypoint: {<<: *b, entrypoint: [""]}
  hostname-64: {<<: *b, hostname: aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffff_..g}
  hostname-65: {<<: *b, hostname: aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffggggg}
  hostname-template: {<<: *b, hostname: "{{.Task.Name}}-{{.Node.ID}}"}
  user-number: {<<: *b, user: "1234:1234"}
  user-too-high: {<<: *b, user: "2147483648"}
  user-negative: {<<: *b, user: "-1"}
  extra-host-name: {<<: *b, extra_hosts: ["a:example.com"]}
  extra-host-zeros: {<<: *b, extra_hosts: ["a:10.0.0.01"]}
  extra-host-ipv6: {<<: *b, extra_hosts: ["a:::1"]}
  extra-host-gateway: {<<: *b, extra_hosts: ["a:host-gateway"]}
  dns-name: {<<: *b, dns: [example.com]}
  dns-name-overlay: {<<: *b, networks: [overlay], dns: [example.com]}
  dns-word: {<<: *b, dns: [pihole]}
  dns-port: {<<: *b, dns: ["10.0.0.1:53"]}
  dns-short: {<<: *b, dns: ["10.0.1"]}
  dns-large: {<<: *b, dns: ["10.0.0.256"]}
  dns-ipv6: {<<: *b, dns: ["fe80::1%eth0", "::1"]}
  dns-search-odd: {<<: *b, dns_search: ["a b!"]}
  isolation-process: {<<: *b, isolation: process}
  isolation-hyperv: {<<: *b, isolation: hyperv}
  isolation-default: {<<: *b, isolation: default}
  credential-spec: {<<: *b, credential_spec: {file: a.json}}
  capability-unknown: {<<: *b, cap_add: [NET_ADMN]}
  capability-dropped-unknown: {<<: *b, cap_drop: [nope]}
  capability-known: {<<: *b, cap_add: [chown, CAP_KILL], cap_drop: [all]}
  capability-new: {<<: *b, cap_drop: [BPF, PERFMON, CHECKPOINT_RESTORE]}

  ulimit-unknown: {<<: *b, ulimits: {files: 10}}
  ulimit-soft-above-hard: {<<: *b, ulimits: {nofile: {soft: 2000, hard: 1000}}}
  ulimit-soft-unlimited: {<<: *b, ulimits: {core: {soft: -1, hard: 1000}}}
  ulimit-hard-unlimited: {<<: *b, ulimits: {cpu: {soft: 1000, hard: -1}, as: -1}}
  ulimit-files-unlimited: {<<: *b, ulimits: {nofile: -1}}
  sysctl-vm: {<<: *b, sysctls: {vm.max_map_count: 262144}}
  sysctl-fs: {<<: *b, sysctls: {fs.file-max: 100000}}
  sysctl-hostname: {<<: *b, sysctls: {kernel.hostname: a}}
  sysctl-domainname: {<<: *b, sysctls: {kernel.domainname: a}}
  sysctl-ipc: {<<: *b, sysctls: {kernel.shmmax: 100000, fs.mqueue.msg_max: 20}}
  sysctl-net: {<<: *b, sysctls: {net.core.somaxconn: 1024}}
  sysctl-interface: {<<: *b, sysctls: {net.ipv4.conf.eth0.forwarding: 1}}
  sysctl-slashes: {<<: *b, sysctls: {net/core/somaxconn: 1024}}
  sysctl-user: {<<: *b, sysctls: {user.max_user_namespaces: 10}}
  sysctl-net-host: {<<: *b, networks: [host], sysctls: {net.core.somaxconn: 1024}}

  log-rotation: {<<: *b, logging: {driver: json-file, options: {max-size: 1.5m, max-file: "3", compress: "true", tag: "{{.Name}}", mode: non-blocking, max-buffer-size: 4m, cache-disabled: "true"}}}
  log-unknown-option: {<<: *b, logging: {driver: json-file, options: {max_size: 10m}}}
  log-default-unknown-option: {<<: *b, logging: {options: {max_size: 10m}}}
  log-bad-size: {<<: *b, logging: {driver: json-file, options: {max-size: big}}}
  log-zero-size: {<<: *b, logging: {driver: json-file, options: {max-size: "0"}}}
  log-negative-size: {<<: *b, logging: {driver: json-file, options: {max-size: "-1"}}}
  log-bad-files: {<<: *b, logging: {driver: json-file, options: {max-file: many}}}
  log-no-files: {<<: *b, logging: {driver: json-file, options: {max-file: "0"}}}
  log-files-alone: {<<: *b, logging: {driver: json-file, options: {max-file: "3"}}}
  log-compress-alone: {<<: *b, logging: {driver: json-file, options: {compress: "true"}}}
  log-bad-compress: {<<: *b, logging: {driver: json-file, options: {compress: "yes"}}}
  log-bad-mode: {<<: *b, logging: {driver: json-file, options: {mode: fast}}}
  log-buffer-alone: {<<: *b, logging: {driver: json-file, options: {max-buffer-size: 4m}}}
  log-bad-buffer: {<<: *b, logging: {driver: json-file, options: {mode: non-blocking, max-buffer-size: big}}}
  log-bad-cache: {<<: *b, logging: {driver: json-file, options: {cache-disabled: "yes"}}}
  log-none: {<<: *b, logging: {driver: none, options: {mode: fast}}}
  log-tag-service: {<<: *b, logging: {driver: json-file, options: {tag: "{{.Service.Name}}"}}}
  log-tag-unknown: {<<: *b, logging: {driver: syslog, options: {tag: "a/{{ .Image }}", syslog-address: "udp://127.0.0.1"}}}
  log-tag-known: {<<: *b, logging: {driver: json-file, options: {tag: "{{.ImageName}}/{{.ID}}/{{.ContainerLabels.a}}"}}}
  log-local-tag: {<<: *b, logging: {driver: local, options: {tag: a}}}
  log-local-one-file: {<<: *b, logging: {driver: local, options: {max-file: "1"}}}
  log-local-uncompressed: {<<: *b, logging: {driver: local, options: {max-file: "1", compress: "false"}}}
  log-local-bad-size: {<<: *b, logging: {driver: local, options: {max-size: big}}}
  log-local-bad-files: {<<: *b, logging: {driver: local, options: {max-file: many}}}
  log-journald-size: {<<: *b, logging: {driver: journald, options: {max-size: 10m}}}
  log-syslog: {<<: *b, logging: {driver: syslog, options: {syslog-address: "udp://127.0.0.1", syslog-facility: local0}}}
  log-syslog-size: {<<: *b, logging: {driver: syslog, options: {max-size: 10m}}}
  log-syslog-scheme: {<<: *b, logging: {driver: syslog, options: {syslog-address: "http://127.0.0.1:514"}}}
  log-syslog-no-scheme: {<<: *b, logging: {driver: syslog, options: {syslog-address: "logs:514"}}}
  log-syslog-facility: {<<: *b, logging: {driver: syslog, options: {syslog-facility: local8}}}
  log-syslog-format: {<<: *b, logging: {driver: syslog, options: {syslog-format: json}}}
  log-gelf: {<<: *b, logging: {driver: gelf, options: {gelf-address: "udp://127.0.0.1:12201"}}}
  log-gelf-no-address: {<<: *b, logging: {driver: gelf}}
  log-gelf-no-port: {<<: *b, logging: {driver: gelf, options: {gelf-address: "udp://127.0.0.1"}}}
  log-gelf-no-scheme: {<<: *b, logging: {driver: gelf, options: {gelf-address: "127.0.0.1:12201"}}}
  log-gelf-scheme: {<<: *b, logging: {driver: gelf, options: {gelf-address: "http://127.0.0.1:12201"}}}
  log-gelf-size: {<<: *b, logging: {driver: gelf, options: {gelf-address: "udp://127.0.0.1:12201", max-size: 10m}}}
  log-gelf-tcp-compression: {<<: *b, logging: {driver: gelf, options: {gelf-address: "tcp://127.0.0.1:12201", gelf-compression-type: gzip}}}
  log-fluentd-size: {<<: *b, logging: {driver: fluentd, options: {max-size: 10m}}}
  log-fluentd-async-connect: {<<: *b, logging: {driver: fluentd, options: {fluentd-async-connect: "true"}}}
  log-awslogs-no-group: {<<: *b, logging: {driver: awslogs}}
  log-awslogs-size: {<<: *b, logging: {driver: awslogs, options: {max-size: 10m}}}
  log-splunk-size: {<<: *b, logging: {driver: splunk, options: {max-size: 10m}}}
  log-splunk-no-url: {<<: *b, logging: {driver: splunk}}
  log-splunk-no-token: {<<: *b, logging: {driver: splunk, options: {splunk-url: "http://127.0.0.1:8088"}}}
  log-gcplogs-size: {<<: *b, logging: {driver: gcplogs, options: {max-size: 10m}}}

  image-missing: {<<: *b, image: "missing:1"}
  image-missing-bad-signal: {<<: *b, image: "missing:1", stop_signal: SIGNOPE}
  command-option: {<<: *b, command: [--help]}
  command-exits: {<<: *b, command: [sh, -c, exit 3]}
  command-unhealthy: {<<: *b, command: [sleep, "99"], stop_grace_period: 1s, healthcheck: {test: [CMD, "false"], interval: 1s, retries: 1}}
networks:
  bridge: {external: true}
  host: {external: true}
  overlay: {name: checks-overlay}
  later: {name: later-checks-overlay}
volumes:
  data: {}
  absolute: {name: /checks}
  short: {name: c}
  slash: {name: checks/a}
  slash-local: {name: checks/b, driver: local}
  unknown-option: {driver: local, driver_opts: {path: /a}}
  no-type: {driver_opts: {device: /tmp, o: bind}}
  no-device: {driver: local, driver_opts: {type: nfs}}
  bad-size: {driver: local, driver_opts: {size: big}}
  empty-device: {driver: local, driver_opts: {type: none, o: bind, device: ""}}
  cifs-port: {driver: local, driver_opts: {type: cifs, device: "//127.0.0.1:445/a"}}
  memory: {driver: local, driver_opts: {type: tmpfs, device: tmpfs}}
  folder: {driver: local, driver_opts: {type: none, o: bind, device: /tmp}}
  folder-missing: {driver: local, driver_opts: {type: none, o: bind, device: /nowhere}}
secrets:
  secret: {file: payload}
configs:
  config: {file: payload}
