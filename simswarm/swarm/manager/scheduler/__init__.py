"""Assigns pending tasks to nodes.

Reading order: `nodeinfo` (a node and its free resources), `filters` (can this task run there, and
if nowhere, why not), `spread` (which of the suitable nodes), `placement` (other strategies),
`tracker` (the scheduler's view of nodes and tasks), `scheduler` (the control loop).

Source: swarmkit manager/scheduler.
"""
