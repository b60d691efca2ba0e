"""Invariants of the Raft consensus protocol.

`safety` checks the safety properties of the Raft paper. `durability` and `ballots` check votes and
acknowledgements against the data on disk, and `rules` contains the remaining invariants.
"""
