"""One machine of the swarm: `Node.boot`, `Node.step`, and the routing of inputs to its parts.

Reading order: `node` (the whole), `swarm_lifecycle` (joining, leaving, and the manager and agent in
between), `enrolment` (certificates, which `credentials` stores), `membership_client` (membership in
the Raft group), `events` (`docker events`).
"""

from simswarm.swarm.node.node import Node

__all__ = ["Node"]
