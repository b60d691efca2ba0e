"""Fuzzing with fault injection: finds invariant violations and shrinks them to minimal scenarios.

A "hunt" runs a system under randomly generated faults. The `raft` package tests a Raft group of
managers in isolation, and `swarm` tests the complete swarm of a scenario. Both use `target` (the
system under test), `search` (runs many seeds) and `shrinker`. `planfile`, `planevents` and `result`
let a Raft hunt be stored and run as a scenario file. `mutants` contains bugs that a user can
plant, and `determinism` implements `--verify`.
"""
