"""The top-level state machine of a swarm node: `Node.boot`, `Node.step`, and input routing.

Reading order: `node` (the entry point), `swarm_lifecycle` (joining, leaving, and starting the
manager and agent), `enrolment` (certificates, which `credentials` stores), `membership_client`
(membership in the Raft group), `events` (`docker events`).
"""

from simswarm.swarm.node.node import Node

__all__ = ["Node"]
