# Found by simswarm 0.6.0 at seed 23: log matching.
# Reproduce: simswarm run hunt/r02-swarm-23.yaml   (exit code 1)
# Every fault and event is necessary for the failure.
simswarm: 1
name: r02-swarm-23
seed: 2036336012
cluster: {managers: 5, workers: 0, network: perfect, raft: {tick: 50ms, election_tick: 4}}
events:
- {at: 400ms, partition: {groups: m5, neighbours: 1}, for: 400ms, may_fail: true}
- {at: 400ms, crash: {target: m4, on: voted}, for: 140ms, may_fail: true}
x-hunt:
  violated: log matching
  mutant: R02
  fault_phase: 800ms
  clients: 1
  reads: lease
x-model-version: 39
