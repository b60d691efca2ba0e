"""Performance benchmarks for simswarm: `python -m tools.benchmarks [NAME…]`.

Reading order: `swarms` (the simulated swarms), `cluster` (cases and targets), `raft_core` (Raft
alone), `running` (alternating rounds on one core), `report` (table, JSON, Markdown).

Only ratios carry over to another machine: one variant compared with another in the same run, and
any rate compared with a loop of plain method calls (`machine`). No test depends on these figures.
"""
