simswarm: 1
name: work-waits-for-a-leader
title: Schedulable tasks that stay pending during a leader failover are not reported as stuck
seed: 3132
cluster: {managers: 3, workers: 2, leader: m1}
# The commands are meant to be in progress when m2 crashes, so their clients get no response.
events:
  - {at: 1us, partition: [[m1]]}
  - {at: 2us, drain: m1, may_fail: true}
  - {at: 1s3us, crash: {target: m1, lose: nothing}}
  - {at: 1s4us, docker: service create --name web --replicas 1 --update-failure-action continue --rollback-failure-action continue app:1, may_fail: true}
  - {at: 1s5us, drain: m2, may_fail: true}
  - {at: 1s6us, drain: m3, may_fail: true}
  - {at: 1s7us, docker: service create --name api --replicas 1 --update-failure-action continue --rollback-failure-action continue app:1, may_fail: true}
  - {at: 1s8us, restart: m1}
  - {at: 1s9us, crash: {target: m1, lose: nothing}}
  - {at: 1s10us, crash: {target: m3, lose: nothing}}
  - {at: 1s11us, activate: m1, may_fail: true}
  - {at: 1s12us, activate: m2, may_fail: true}
  - {at: 1s13us, restart: m3}
  - {at: 16s14us, crash: {target: m2, lose: nothing}}
  - {at: 16s15us, activate: m3}
  - {at: 22s16us, heal: all}
  - {at: 22s17us, restart: [m1, m2]}
expect:
  - {converged: {after: 22s, within: 10m}}
until: 29s810ms
