"""Docker Swarm itself: everything that a node decides. No clock, no chance, no IO.

A node takes an input and the time, and returns effects; `worlds` performs them. From the top:

    node                            one machine: joins, leaves, and routes inputs to its parts
    manager | agent                 control API, orchestrators, scheduler, CA | a worker's tasks
    raftmember                      a member of a Raft group, with its log and snapshots on disk
    wire                            every message between nodes, and their codec
    store                           the replicated objects
    raft | gossip | pki | model     each usable alone
    base                            values, time, entropy, effects, errors
"""
