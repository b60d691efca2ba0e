# Found by simswarm 0.6.0 at seed 2: db available.
# Reproduce: simswarm run swarm-hunt/hunted-58c4f3-2.yaml   (exit code 1)
# Every fault and event is necessary for the failure.
# Before shrinking, the message was: down for 61.8 s (at most 20 s, margin -41.8 s)
simswarm: 1
name: hunted
seed: 2
begin: converged
until: 24s10ms
stack: {services: {db: {image: "redis:7"}}}
cluster: {workers: 2, leader: m2}
events:
- {id: fault-1, at: 4s, for: 20s, crash: {target: "random(1, running(db))", lose: nothing}}
expect:
- {availability: {service: db, max_downtime: 20s}}
x-model-version: 39
