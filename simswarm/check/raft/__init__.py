"""Invariants of consensus.

`safety` has those of the Raft paper, `durability` and `ballots` compare promises with disks, and
`rules` has the rest. `formal` checks a run against a specification in TLA+.
"""
