"""An external load balancer, which chooses the swarm node that receives each request.

It detects failures only through health checks, so it sends requests to a dead node until enough
checks have failed. Without checks it behaves like round-robin DNS, which never removes a node.

Source: HAProxy (`inter`, `fall`, `rise`; servers start as up).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Duration
from simswarm.worlds.sim.kernel import SimEnvironment

HEALTHY_THRESHOLD = 2
"""The number of consecutive successful health checks after which a node is marked up again."""


class Checks(NamedTuple):
    """The health check settings and callbacks of an external load balancer."""

    interval: Duration
    failures: int
    """The number of consecutive failed health checks after which a node is marked down."""
    send: Callable[[str, Callable[[bool], None]], None]
    """Checks a node, and reports True if it accepts a connection."""
    on_change: Callable[[str, bool], None]
    """Called with a node and its new state: True if marked up, False if marked down."""


@dataclass(slots=True)
class _Backend:
    is_up: bool
    streak: int = 0
    """The number of checks in a row that contradict `is_up`."""


class Balancer:
    """The external load balancer of one traffic flow, or of all flows through one proxy."""

    def __init__(self, env: SimEnvironment, entropy: Entropy, checks: Checks | None) -> None:
        self._env = env
        self._entropy = entropy
        self._checks = checks
        self._backends: dict[str, _Backend] = {}
        self._has_begun = False

    def add(self, nodes: Iterable[str]) -> None:
        """Add backend nodes. Nodes added after the first call must pass health checks first."""
        checks = self._checks
        for node in nodes:
            if node not in self._backends:
                self._backends[node] = _Backend(is_up=checks is None or not self._has_begun)
                if checks is not None:
                    self._env.call_in(
                        self._entropy.integer(0, checks.interval), self._run_health_check, node
                    )
        self._has_begun = True

    def choose(self) -> str:
        """Return a random healthy node, or an empty string if all are marked down."""
        nodes = [node for node, backend in self._backends.items() if backend.is_up]
        return self._entropy.choice(nodes) if nodes else ""

    def find_stale_backend(self, accepts: Callable[[str], bool]) -> str:
        """Return a node whose recorded health is out of date, or an empty string if none is."""
        if self._checks is None:
            return ""
        return next(
            (node for node, backend in self._backends.items() if backend.is_up != accepts(node)), ""
        )

    def _run_health_check(self, node: str) -> None:
        assert self._checks is not None, "health checks must be configured"
        self._env.call_in(self._checks.interval, self._run_health_check, node)
        self._checks.send(node, partial(self._on_health_check_result, self._checks, node))

    def _on_health_check_result(self, checks: Checks, node: str, is_good: bool) -> None:
        backend = self._backends[node]
        backend.streak = 0 if is_good == backend.is_up else backend.streak + 1
        if backend.streak >= (HEALTHY_THRESHOLD if is_good else checks.failures):
            backend.is_up = is_good
            backend.streak = 0
            checks.on_change(node, is_good)
