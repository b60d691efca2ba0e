"""Invariants of the control plane: tasks, placement, updates, addresses, nodes and trust.

Most follow the committed changes of the store. Start with `committed` and `committed_history`, then
`tasks` and `placement`. `deadlines` serves the rules that have a time limit.
"""
