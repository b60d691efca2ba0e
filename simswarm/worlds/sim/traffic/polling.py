"""Simulates the route table of a proxy that polls the swarm for running tasks, as Traefik does.

Its health checks probe the backends of a service one after another. One failed probe removes a
backend, and one success restores it. When the routes change, all backends count as healthy again.

Source: Traefik 2.11 and 3.7, measured in `tests/serve/test_traefik_failover.py`.
The result of a poll is determined in `runner/traffic/polling.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import TypeAlias, TypeVar

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration
from simswarm.worlds.sim.machine.processor import Processor
from simswarm.worlds.sim.traffic.applications import (
    Candidates,
    Discovery,
    Failover,
    ProxyHealthCheck,
)
from simswarm.worlds.sim.traffic.requests import RequestOutcome
from simswarm.worlds.sim.traffic.routing import Address, Destination, Name

DIAL_TIMEOUT: Duration = 30 * SECOND
"""The time after which a proxy gives up on an unreachable address. Source: Traefik's default."""
EVENT_DELAY: Duration = 150 * MILLISECOND
"""The time from one of Docker's events until the poll that it prompts lists the tasks.

caddy-docker-proxy waits for 100 ms. The rest is assumed for the requests that it sends first.
"""

T = TypeVar("T")
Probe: TypeAlias = Callable[[Destination, Duration, Callable[[RequestOutcome], None]], None]
"""Connects to a destination within a timeout, and reports the outcome."""


class _HealthChecker:
    """Probes the backends of one service, until the routes change."""

    def __init__(
        self,
        env: Processor,
        probe: Probe,
        check: ProxyHealthCheck,
        backends: Sequence[Destination],
    ) -> None:
        self._env = env
        self._probe = probe
        self._check = check
        self._backends = backends
        self._due = env.now if check.begins_at_once else env.now + check.interval
        self.is_stopped = False
        self.unhealthy: dict[Destination, bool] = {}
        """The removed backends, each with True if it may only have been probed too early."""
        env.call_in(self._due - env.now, self._probe_next, iter(backends))

    def _probe_next(self, remaining: Iterator[Destination]) -> None:
        if self.is_stopped:
            return
        if (backend := next(remaining, None)) is None:
            now = self._env.now
            self._due = max(self._due + self._check.interval, now)
            self._env.call_in(self._due - now, self._probe_next, iter(self._backends))
            return

        def on_outcome(outcome: RequestOutcome) -> None:
            is_early = backend not in self.unhealthy or outcome.culprit == "starting"
            self.unhealthy.pop(backend, None)
            if outcome.error:
                self.unhealthy[backend] = is_early
            self._probe_next(remaining)

        self._probe(backend, self._check.timeout, on_outcome)


@dataclass(slots=True, eq=False, repr=False)
class PolledRoutes:
    """The backends that one task of a proxy found in its last successful poll."""

    _discovery: Discovery
    _names: Sequence[str]
    _networks: Sequence[str]
    _entropy: Entropy
    _env: Processor
    _probe: Probe
    _found: dict[str, list[Candidates]] = field(default_factory=dict)
    _failure: str = ""
    """The reason why the last poll failed, or an empty string."""
    _destinations: dict[str, list[Address | Name]] = field(default_factory=dict)
    """The chosen destination of each backend, by name or selector."""
    failover: dict[str, Failover] = field(default_factory=dict)
    _checkers: dict[str, _HealthChecker] = field(default_factory=dict)
    _interval: Duration = 0
    _polls: int = 0
    """The number of polls so far. Each poll cancels the timer of the one before."""
    _has_ended: bool = False
    _stop_watching: Callable[[], None] | None = None

    def begin(self, interval: Duration) -> None:
        """Poll now, after each event that the proxy follows, and an interval after any poll."""
        self._interval = interval
        self._stop_watching = self._discovery.watch_events(self._on_event)
        self._poll()

    def end(self) -> None:
        """Stop polling and probing, because the proxy has exited."""
        self._has_ended = True
        self._stop_health_checks()
        if self._stop_watching is not None:
            self._stop_watching()

    def _on_event(self) -> None:
        self._env.call_in(EVENT_DELAY, PolledRoutes._poll, self)

    def _on_timer(self, polls: int) -> None:
        if polls == self._polls:
            self._poll()

    def _poll(self) -> None:
        if self._has_ended:
            return
        self._polls += 1
        self._replace_routes()
        self._env.call_in(self._interval, self._on_timer, self._polls)

    def _replace_routes(self) -> None:
        """Replace the routes, or keep those that survive if the poll fails."""
        self._failure = self._choose(self._discovery.list_poll_failures())
        if self._failure:
            for name in self._list_routes_to_drop():
                self._found[name] = []
                self._destinations[name] = []
            return
        before = dict(self._destinations), dict(self.failover)
        for name in self._names:
            self._found[name] = self._discovery.list_backends(name)
            self._destinations[name] = [self._choose(backend) for backend in self._found[name]]
            self.failover[name] = self._discovery.read_failover(name)
        if before != (self._destinations, self.failover):
            self._stop_health_checks()
            self._checkers = {
                name: _HealthChecker(self._env, self._probe, check, self._destinations[name])
                for name in self._names
                if (check := self.failover[name].check)
            }

    def _list_routes_to_drop(self) -> list[str]:
        """Return the names whose routes a poll would remove if it failed now."""
        routed = (name for name in self._names if self._destinations.get(name))
        return list(filter(self._discovery.is_dropped_on_failure, routed))

    def _stop_health_checks(self) -> None:
        for checker in self._checkers.values():
            checker.is_stopped = True

    def list_healthy(self, name: str) -> list[Address | Name]:
        """Return the destinations for a name or selector that no health check has removed."""
        unhealthy = self._checkers[name].unhealthy if name in self._checkers else {}
        return [to for to in self._destinations.get(name, ()) if to not in unhealthy]

    def draw_retry_delay(self, name: str, failures: int) -> Duration | None:
        """Return the delay before a request's next attempt, or None if it has none left."""
        _, attempts, first_delay = self.failover.get(name, Failover())
        if failures >= attempts:
            return None
        # Traefik's delays grow geometrically, but platforms round powers differently.
        mean = first_delay + first_delay * (failures - 1) // (attempts - 1)
        return self._entropy.integer(mean // 2, mean * 3 // 2) if mean else 0

    def _choose(self, options: Sequence[T]) -> T:
        return options[0] if len(options) == 1 else self._entropy.choice(options)

    def find_stale_name(self) -> str:
        """Return a name whose backends the next poll or probe may change, or an empty string."""
        for name, checker in self._checkers.items():
            if any(checker.unhealthy.values()):
                return name
        if all(self._discovery.list_poll_failures()):
            return next(iter(self._list_routes_to_drop()), "")
        list_backends = self._discovery.list_backends
        return next(
            (name for name in self._names if list_backends(name) != self._found.get(name)), ""
        )

    def explain_missing(self, name: str) -> str:
        """Return the reason why there is no route for a name; empty if it just has no tasks."""
        if self._destinations.get(name):
            return "all have failed its health check"
        return self._discovery.explain_ignored(name) or self._failure

    def find_foreign_network(self, to: Destination) -> str:
        """Return the name of a destination's network if the proxy can't send on it, or else "".

        This includes the ingress network, on which Docker lets a container only accept connections.
        """
        if isinstance(to, Address) and to.network not in self._networks:
            return self._discovery.get_network_name(to.network)
        return ""
