"""The logic of a Docker Swarm node, as a deterministic state machine that performs no I/O.

A node takes an input and the current time, and returns effects, which `worlds` performs. It never
reads a clock, and its random number generator is injected. The layers, from top to bottom:

    node                            one machine: joins, leaves, and routes inputs to its parts
    manager | agent                 control API, orchestrators, scheduler, CA | a worker's tasks
    raftmember                      a member of a Raft group, with its log and snapshots on disk
    wire                            every message between nodes, and their codec
    store                           the replicated objects
    raft | gossip | pki | model     each usable as a standalone library
    base                            values, time, entropy, effects, errors
"""
