"""The user's choices for a live swarm. No scenario file can make them."""

from __future__ import annotations

from typing import Literal, NamedTuple

from simswarm.live.supervisor.state import SwarmKind


class LiveOptions(NamedTuple):
    """The options of `simswarm live` and `simswarm validate` that concern the swarm."""

    kind: SwarmKind = "simswarm"
    engine: Literal["docker", "none"] = "docker"
    """`none`: no hosts; the nodes are processes of this machine, with containers in memory."""
    on: tuple[str, ...] = ()
    """The Docker contexts of the machines; default: the local engine."""
    allow_privileges: bool = False
    """Containers may have power over their host, such as capabilities."""
    keep: bool = False
    """Leave a new swarm running."""

    @property
    def has_hosts(self) -> bool:
        """True if each node has a host with real containers."""
        return self.engine == "docker"
