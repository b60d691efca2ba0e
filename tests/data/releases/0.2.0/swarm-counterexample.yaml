# Found by simswarm 0.2.0 at seed 10: db available.
# Reproduce: simswarm run swarm-hunt/hunted-58c4f3-10.yaml   (exit code 1)
# Every fault and event is necessary for the failure.
# Before shrinking, the message was: down for 25.5 s (at most 20 s, margin -5.5 s)
simswarm: 1
name: hunted
seed: 10
begin: converged
until: 1m10s10ms
stack: {services: {db: {image: "redis:7"}}}
cluster: {workers: 2}
events:
- {id: fault-6, at: 50s, for: 3s, crash: {target: m2, lose: nothing}}
- {id: fault-7, at: 1m, for: 10s, crash: {target: w2, lose: nothing}}
expect:
- {availability: {service: db, max_downtime: 20s}}
