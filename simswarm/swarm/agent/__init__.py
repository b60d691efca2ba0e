"""The swarm agent, which runs the tasks assigned to a node and reports their status.

The agent communicates with the managers only through the messages in `wire`. Reading order:
`session` (the connection to a manager, and status reports), `container` (container configuration,
secrets and volumes), `task` (drives one task to its desired state), `taskdb` (state that survives a
restart), `worker` (all tasks of the node), `logs` (container logs), `agent` (connects these
components).
"""

from simswarm.swarm.agent.agent import Agent

__all__ = ["Agent"]
