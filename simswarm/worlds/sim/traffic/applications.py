"""Describes what the tasks of a service do with a request, and what they can ask about the swarm.

Not here: doing it (`servers.py`), the keys of a scenario (`scenario/model/applications.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal, Protocol

from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.networks import Attachment
from simswarm.worlds.sim.distributions import Distribution
from simswarm.worlds.sim.traffic.routing import Address


class Call(Value, frozen=True):
    """A request that a task sends for each request that it gets."""

    names: tuple[str, ...]
    """Names as containers resolve them, of which one must answer; for a proxy's upstream one name
    or selector."""
    timeout: Duration | None = None
    """None: the time that the caller has left."""
    is_kept: bool = False
    is_optional: bool = False


class Application(Value, frozen=True):
    """The behaviour of a service's tasks."""

    takes: Distribution
    needs_timeout: Duration
    """The time for which a starting container waits for `needs_to_start`."""
    calls: tuple[Call, ...] = ()
    upstreams: tuple[Call, ...] = ()
    """For a proxy: the destinations of the flows through it. A request goes to one of them."""
    needs_to_start: tuple[str, ...] = ()
    needs_for_health: tuple[str, ...] = ()
    capacity: int | None = None
    resolve: Literal["always", "once"] | Duration = "always"
    """A duration is the time between two polls of the managers."""
    retries: int = 0
    quorum: tuple[str, ...] = ()
    """The services of whose members a majority must be together."""


class Directory(Protocol):
    """The services of a swarm: their applications, and what the managers know of them."""

    def application(self, service: str) -> Application:
        """Return the behaviour of a service's tasks."""
        ...

    def attachments(self, service: str, task: str) -> Sequence[Attachment]:
        """Return the networks of a task, by its id."""
        ...

    def is_stopping(self, service: str, task: str) -> bool:
        """True if the managers have ordered a task to stop, by its id."""
        ...

    def selected(self, name: str) -> Sequence[str]:
        """Return the services that a selector matches now; for any other name, only itself."""
        ...

    def service_named(self, name: str, networks: Sequence[str]) -> str:
        """Return the service that has a name on these networks; the name itself if none has."""
        ...

    def running_tasks(self, name: str, node: str, networks: Sequence[str]) -> list[Address] | None:
        """Ask the managers from a node for the tasks behind a name or selector.

        Returns:
            Their addresses on these networks; None if the managers don't answer.
        """
        ...

    def has_quorum(self, node: str, services: Sequence[str]) -> bool:
        """True if a node reaches a majority of the members of these services."""
        ...

    def mtu(self, network: str) -> int:
        """Return the size of the largest packet that a network sends between nodes."""
        ...
