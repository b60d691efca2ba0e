"""Simulates the route table of a proxy that polls the swarm for running tasks, as Traefik does.

The result of a poll is determined in `runner/traffic/polling.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeVar

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.worlds.sim.traffic.applications import Candidates, Discovery
from simswarm.worlds.sim.traffic.routing import Address, Destination, Name

DIAL_TIMEOUT: Duration = 30 * SECOND
"""The time after which a proxy gives up on an unreachable address. Source: Traefik's default."""

T = TypeVar("T")


class PolledRoutes:
    """The backends that one task of a proxy found in its last successful poll."""

    def __init__(
        self, discovery: Discovery, names: Sequence[str], networks: Sequence[str], entropy: Entropy
    ) -> None:
        self._discovery = discovery
        self._names = names
        self._networks = networks
        self._entropy = entropy
        self._found: dict[str, list[Candidates]] = {}
        self._failure = ""
        """The reason why the last poll failed, or an empty string."""
        self.destinations: dict[str, list[Address | Name]] = {}
        """The chosen destination of each backend, by name or selector."""

    def poll(self) -> None:
        """Replace the routes, or keep them if the poll fails."""
        self._failure = self._choose(self._discovery.list_poll_failures())
        if self._failure:
            return
        for name in self._names:
            self._found[name] = self._discovery.list_backends(name)
            self.destinations[name] = [self._choose(backend) for backend in self._found[name]]

    def _choose(self, options: Sequence[T]) -> T:
        return options[0] if len(options) == 1 else self._entropy.choice(options)

    def find_stale_name(self) -> str:
        """Return a name whose backends the next poll may change, or an empty string."""
        if all(self._discovery.list_poll_failures()):
            return ""
        list_backends = self._discovery.list_backends
        return next(
            (name for name in self._names if list_backends(name) != self._found.get(name)), ""
        )

    def explain_missing(self, name: str) -> str:
        """Return the reason why there is no route for a name; empty if it just has no tasks."""
        return self._discovery.explain_ignored(name) or self._failure

    def find_foreign_network(self, to: Destination) -> str:
        """Return the name of a destination's network if the proxy can't send on it, or else "".

        This includes the ingress network, on which Docker lets a container only accept connections.
        """
        if isinstance(to, Address) and to.network not in self._networks:
            return self._discovery.get_network_name(to.network)
        return ""
