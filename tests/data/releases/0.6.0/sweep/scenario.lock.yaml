simswarm: 1
name: sweep
title: ""
question: ""
look_for: ""
seed: 1
stack: {services: {web: {image: "nginx:1.27", deploy: {replicas: 5}}}}
env: {}
env_file: []
missing_files: []
cluster:
  zones: []
  node: {}
  nodes: {}
  network: {profile: lan}
  raft:
    tick: 1s
    election_tick: 10
    heartbeat_tick: 1
    check_quorum: true
    pre_vote: false
    snapshot_interval: 10000
    log_entries_for_slow_followers: 500
  dispatcher_heartbeat: 5s
  task_history: 5
  strategy: spread
  address_pool: 10.0.0.0/8
  existing: {networks: [], secrets: [], configs: [], volumes: {}}
  formed: true
  gossip: false
  requests: false
  lifeguard: true
  volume_plugins: {}
  secret_drivers: {}
  log_drivers: []
images: {}
applications: {}
traffic: []
events:
- {id: outage, at: 20s, crash: {target: leader, lose: unsynced, containers: die, graceful: false}}
expect:
- {converged: {after: outage, within: 40s}}
sweep: {seeds: 1..3, grid: {cluster.dispatcher_heartbeat: [3s, 5s]}}
x-assumed: []
x-trace: normal
x-live: {images: {}}
