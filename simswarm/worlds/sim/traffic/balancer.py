"""The load balancer in front of a swarm: it chooses the node where a request from outside enters.

It knows only what its checks tell it, so it sends requests to a dead node until enough checks have
failed. Without checks it is DNS round robin, which never drops a node.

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

GOOD_CHECKS = 2
"""The number of good checks in a row after which a node is taken back."""


class Checks(NamedTuple):
    """The health checks of a load balancer."""

    interval: Duration
    failures: int
    """The number of failed checks in a row after which a node is dropped."""
    send: Callable[[str, Callable[[bool], None]], None]
    """Checks a node, and reports True if it accepts a connection."""
    on_change: Callable[[str, bool], None]
    """Called with a node, and False if it was dropped, True if it was taken back."""


@dataclass(slots=True)
class _Backend:
    is_up: bool
    streak: int = 0
    """The number of checks in a row that contradict `is_up`."""


class Balancer:
    """The load balancer of one flow."""

    def __init__(self, env: SimEnvironment, entropy: Entropy, checks: Checks | None) -> None:
        self._env, self._entropy, self._checks = env, entropy, checks
        self._backends: dict[str, _Backend] = {}
        self._has_begun = False

    def add(self, nodes: Iterable[str]) -> None:
        """Make nodes known. It never forgets one; those that come later must first pass checks."""
        checks = self._checks
        for node in nodes:
            if node not in self._backends:
                self._backends[node] = _Backend(is_up=checks is None or not self._has_begun)
                if checks is not None:
                    self._env.call_in(self._entropy.integer(0, checks.interval), self._check, node)
        self._has_begun = True

    def choose(self) -> str:
        """Draw the node for a request; empty if all are dropped."""
        nodes = [node for node, backend in self._backends.items() if backend.is_up]
        return self._entropy.choice(nodes) if nodes else ""

    def misjudged_node(self, accepts: Callable[[str], bool]) -> str:
        """Return a node that it has yet to drop or take back; empty if there is none."""
        if self._checks is None:
            return ""
        return next(
            (node for node, one in self._backends.items() if one.is_up != accepts(node)), ""
        )

    def _check(self, node: str) -> None:
        assert self._checks is not None, "only a balancer with checks sends them"
        self._env.call_in(self._checks.interval, self._check, node)
        self._checks.send(node, partial(self._on_result, self._checks, node))

    def _on_result(self, checks: Checks, node: str, is_good: bool) -> None:
        backend = self._backends[node]
        backend.streak = 0 if is_good == backend.is_up else backend.streak + 1
        if backend.streak >= (GOOD_CHECKS if is_good else checks.failures):
            backend.is_up, backend.streak = is_good, 0
            checks.on_change(node, is_good)
