"""Runs one member of a Raft group, with its log, snapshots and keys on the disk.

Managers use it, and so do the members that `hunt` tests without a swarm. Reading order: `consensus`
(the member), `group` (the list of members, the state machine's interface), `wal` (the log),
`snapshots`, `keys`.
"""
