"""Converts the Raft events of a run into a TLA+ trace that TLC checks against a specification.

`SwarmRaft.tla` specifies Raft, `RaftTrace.tla` checks a trace against it.
See `README.md`.
"""
