"""The control plane that runs on each manager node.

`manager` assembles the components. `replica` connects the store to this manager's member of the
Raft group (`simswarm.swarm.raftmember`). `forwarding` passes client requests to the leader's
`controlapi`, and agents' messages to its `dispatcher`. `trace_events` records committed changes.
The leader also runs the `control_loops`, which share nothing but the store.
"""
