"""Command-line options of a live swarm, which a scenario file can't set."""

from __future__ import annotations

from typing import Literal, NamedTuple

from simswarm.live.hosts.plan import SwarmKind


class LiveOptions(NamedTuple):
    """The options of `simswarm live` and `simswarm validate` that concern the swarm."""

    kind: SwarmKind = "simswarm"
    engine: Literal["docker", "none"] = "docker"
    """The container engine. With `none`, nodes are local processes and containers are simulated."""
    on: tuple[str, ...] = ()
    """The Docker contexts of the machines; default: the local engine."""
    allow_privileges: bool = False
    """True if containers may have privileged access to their host, such as capabilities."""
    keep: bool = False
    """True to leave a newly started swarm running after the run."""

    @property
    def has_hosts(self) -> bool:
        """True if each node runs in a Docker-in-Docker container and starts real containers."""
        return self.engine == "docker"
