"""Fuzzes simswarm's own control plane with random settings, services, commands and faults.

    seed ──generators──> scenario ──run with tests/oracles──> violation ──shrink──> file

Reading order: `target` (builds and judges the run of a seed), `operating` (the operator's
commands), `services`, `sequences` and `settings` (what they act on), `moments` (faults at chosen
moments), `states` (coverage goals). The search and the shrinker are those of `simswarm hunt`.
"""
