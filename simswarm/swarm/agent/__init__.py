"""The worker side of a node: session, assignments, tasks, reports.

It talks to the managers only through `wire`. Reading order: `session` (the connection to
a manager, and status reports), `container` (its configuration, secrets and volumes), `task` (one
task towards its desired state), `taskdb` (state that survives a restart), `worker` (all tasks),
`logs` (container logs), `agent` (the whole).
"""

from simswarm.swarm.agent.agent import Agent

__all__ = ["Agent"]
