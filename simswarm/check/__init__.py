"""Invariants: safety properties that independent observers check at every step of a run.

`raft` contains the invariants of consensus, `swarm` those of tasks, nodes and certificates, and
`gossip` those of the gossip protocol. `history` checks client operations for linearizability.
`invariant` defines the base class, and `monitor` connects all invariants to a world. Checkers read
state and never modify it.

The expectations of a scenario are evaluated in `runner/expectations`.
"""
