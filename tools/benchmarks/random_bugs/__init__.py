"""Measures how many randomly generated bugs in the swarm's code `simswarm hunt` detects.

    source ──changes──> sample ──planting──> changed function ──trials──> journal ──page──> results/

Reading order: `changes` (the operators and the samples), `planting` (replaces a function's code),
`trials` (hunts one change), `measurement` (hunts all, and keeps the journal), `listing` and `page`
(show the results). `deletions` reuses them to measure the property test of Raft.

A measurement imports the simswarm of the commit that it measures. So this package may use only
those names of simswarm that all measured commits have.
"""
