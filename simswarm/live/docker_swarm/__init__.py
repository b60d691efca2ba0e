"""Run scenarios on Docker's own swarm mode, behind the same interface as the simulated world.

`world` boots and crashes the engines. `translation` converts the requests of docker commands into
Engine API requests. `polling` polls the leader, `history` converts its snapshots into changes and
trace records, and `limits` lists the features that are unsupported or unobservable.
"""
