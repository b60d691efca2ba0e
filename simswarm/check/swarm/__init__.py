"""Invariants of Swarm's control plane: tasks, placement, updates, addresses, nodes and trust.

Most of them check the changes that are committed to the store. Start reading with `committed` and
`committed_history`, then `tasks` and `placement`. `deadlines` schedules the checks of invariants
that have a time limit. `commit_tracker` supplies the committed changes, also to runs without
invariants.
"""
