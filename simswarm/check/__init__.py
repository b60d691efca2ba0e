"""Invariants: rules that must hold at every moment of a run, checked by independent observers.

`raft` has those of consensus, `swarm` those of tasks, nodes and trust, `gossip` those of gossip.
`history` checks clients' operations for linearizability. `invariant` is the base class, and
`monitor` connects all invariants with a world. Checkers read state and never change it.
Not here: what a scenario expects (`runner/expectations`).
"""
