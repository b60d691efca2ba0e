"""The hunter: random faults until an invariant is violated, then the smallest run that shows it.

`raft` hunts in managers alone, `swarm` in a scenario's whole swarm. Both use `target` and `search`
(many seeds) and `shrinker`. `planfile`, `planevents` and `result` treat a hunt as a scenario file.
`mutants` holds planted bugs, and `determinism` is `--verify`.
"""
