"""Measures simswarm's speed: `python -m tools.benchmarks [NAME…]`.

Reading order: `swarms` (the simulated swarms), `cluster` (cases and targets), `raft_core` (Raft
alone), `running` (alternating rounds on one core), `report` (table, JSON, Markdown).

Only ratios are valid on another machine: simulated seconds per CPU second, one variant compared
with another in the same run, and everything compared with a loop of plain method calls (`machine`).
No test depends on these figures.
"""
