"""Carries out the action `patch`, as an operator would: one node after the other.

    drain ──> empty ──> shut down ──> off for `down` ──> boot ──> ready ──> activate ──> converged

Invariants:
    I1. Every wait has a limit. A patch that exceeds it stops, and leaves the node as it is.
    I2. A patch is complete only when all of its nodes are done; `after: ID` counts from then.
    I3. Two patches never work on the same node at the same time.

Not here: what "converged" means (`waiting.py`), the sentences of the story
(`report/patch_story.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import TypeAlias

from simswarm.docker.client import Done
from simswarm.report.story import span
from simswarm.runner.client import Clients
from simswarm.runner.operator import set_availability
from simswarm.runner.state.view import ClusterView
from simswarm.runner.waiting import POLL_INTERVAL, is_ready, time_limit, unready_reason
from simswarm.scenario.model import Event
from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.model.defaults import UPDATE_MONITOR
from simswarm.swarm.model.objects import NodeState, TaskState
from simswarm.swarm.model.specs import Availability
from simswarm.worlds.sim.world import World

RETRY: Duration = SECOND
"""The pause before a command that has failed is sent again."""
ROUTES_LIMIT: Duration = 60 * SECOND
"""The longest wait for the nodes' tables, proxies and load balancers, once the tasks are ready.
Docker doesn't show them, so an operator would go on even if they stay wrong."""

Pauses: TypeAlias = Iterator[Duration]
"""A part of a patch: it yields the time for which it waits before it continues."""
Boot: TypeAlias = Callable[[str], Duration]
"""Switches a machine on, and returns the time that it takes to boot."""


class _Stuck(Exception):
    """A step has not ended within its limit."""


@dataclass(eq=False, repr=False)
class Patches:
    """All patches of one run."""

    _world: World
    _view: ClusterView
    _clients: Clients
    unknown_routes: Callable[[], str] = str
    """Describes what a node, proxy or load balancer doesn't know yet."""
    on_end: Callable[[Event, Instant], None] | None = None
    """Called when a patch is complete or has stopped."""
    under_way: list[Event] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)
    """For each patch that has stopped, its node and the reason."""
    warnings: list[str] = field(default_factory=list)
    _expected_end: Instant = 0
    _busy: set[str] = field(default_factory=set)
    """The nodes that a patch is working on."""

    def can_patch(self, name: str) -> bool:
        """True if a node is up and in the swarm."""
        truth, is_known = self._view.truth, self._view.committed.node_named(name) is not None
        return is_known and name not in truth.left and not truth.is_away(name)

    def start(
        self, event: Event, nodes: Sequence[str], boot: Boot, on_complete: Callable[[], None]
    ) -> None:
        """Begin the patch of an event. At least one of the nodes can be patched now."""
        self.under_way.append(event)
        if event.id is not None and event.id not in self._view.event_times.undone:
            self._view.event_times.start_procedure(event.id)
            self._view.action_results.unfinished[event.id] = "the run ended before the patch did"
        self._continue(self._patch_all(event, nodes, boot, on_complete))

    def required_until(self) -> Instant:
        """Return an estimate of the end, which lies in the future while a patch is under way.
        Patches that repeat for ever don't prolong a run."""
        if not self.under_way or all(event.is_endless for event in self.under_way):
            return 0
        return max(self._expected_end, self._world.t + SECOND)

    def _continue(self, patch: Pauses) -> None:
        pause = next(patch, None)
        if pause is not None:
            self._world.env.call_in(pause, self._continue, patch)

    def _patch_all(
        self, event: Event, nodes: Sequence[str], boot: Boot, on_complete: Callable[[], None]
    ) -> Pauses:
        assert event.patch is not None
        for done, name in enumerate(nodes):
            least = (len(nodes) - done) * (event.patch.down + UPDATE_MONITOR)
            self._expected_end = self._world.t + least
            while name in self._busy:
                yield POLL_INTERVAL
            self._busy.add(name)
            try:
                yield from self._patch(event, name, boot)
            except _Stuck as stuck:
                self._stop(event, name, f"the patch stopped at {name}: {stuck}")
                return
            finally:
                self._busy.remove(name)
        self._record(event, "", "complete")
        on_complete()
        if event.id is not None:
            self._view.action_results.unfinished.pop(event.id, None)
            self._view.event_times.complete_procedure(event.id, self._world.t)
        self._end(event)

    def _stop(self, event: Event, name: str, message: str) -> None:
        self._end(event)
        self.failures.append(message)
        self._record(event, name, "stopped", message=message)
        if event.id is not None:
            self._view.action_results.unfinished[event.id] = f"the patch stopped at {name}"

    def _end(self, event: Event) -> None:
        self.under_way.remove(event)
        if event.id is not None:
            self._view.event_times.undo(event.id, self._world.t)
        if self.on_end is not None:
            self.on_end(event, self._world.t)

    def _record(self, event: Event, name: str, step: str, **fields: Field) -> None:
        self._world.observe(name, "patch.step", event=event.id, step=step, **fields)

    # ── one node ─────────────────────────────────────────────────────────────────────────────

    def _patch(self, event: Event, name: str, boot: Boot) -> Pauses:
        assert event.patch is not None
        view, world = self._view, self._world
        facts = view.committed.node_named(name)
        if facts is None or not self.can_patch(name):
            why = "down" if name in view.truth.down else "not in the swarm"
            self.warnings.append(f"the patch has left out {name}, which was {why} at its turn")
            self._record(event, name, "skipped", message=why)
            return
        before = facts.node.spec.availability
        self._record(event, name, "drain")
        yield from self._set_availability(event, name, Availability.DRAIN)
        yield from self._wait("it is not empty", partial(self._what_runs_on, name))
        self._record(event, name, "shutdown", down=event.patch.down / SECOND)
        world.shut_down(name)
        yield from self._wait("it has not shut down", partial(self._why_still_up, name))
        world.power_off(name)
        self._record(event, name, "off")
        yield event.patch.down
        yield boot(name)
        yield from self._wait("it is not back", partial(self._why_not_ready, name))
        yield from self._set_availability(event, name, before)
        self._record(event, name, "back", availability=before.name.lower())
        yield from self._converge(name)
        self._record(event, name, "done")

    def _wait(self, failure: str, reason: Callable[[], str]) -> Pauses:
        """Wait until `reason` returns an empty text.

        Raises:
            _Stuck: the limit is over.
        """
        since, limit = self._world.t, self._limit()
        while why := reason():
            if self._world.t - since >= limit:
                raise _Stuck(f"{failure} after {span(limit)} ({why})")
            yield POLL_INTERVAL

    def _limit(self) -> Duration:
        services = self._view.committed.services.values()
        return time_limit(self._world, (facts.service.spec for facts in services))

    def _set_availability(self, event: Event, name: str, availability: Availability) -> Pauses:
        """Send `docker node update` until it succeeds.

        Raises:
            _Stuck: the limit is over.
        """
        since, limit = self._world.t, self._limit()
        while True:
            answers: list[Done] = []
            request = set_availability((self._reference(name),), availability)
            request.event, request.on_done = event.id, answers.append
            self._clients.ask(request)
            while not answers:  # Every request ends, by a timeout if need be.
                yield POLL_INTERVAL
            if not (error := " ".join(answers[0].error.split())):
                return
            if self._world.t - since >= limit:
                raise _Stuck(f"'docker {request.method}' still fails after {span(limit)} ({error})")
            yield RETRY

    def _reference(self, name: str) -> str:
        """Return a node's name, or its id if a machine has joined again under the same name."""
        committed = self._view.committed
        newest = committed.node_named(name)
        return newest.node.id if newest and len(committed.nodes_by_name[name]) > 1 else name

    def _converge(self, name: str) -> Pauses:
        """Wait until all services have been ready for the monitoring period, then for the routes.

        Raises:
            _Stuck: the limit is over.
        """
        world, limit = self._world, self._limit()
        since = ready_since = world.t
        while world.t - ready_since < UPDATE_MONITOR:
            yield POLL_INTERVAL
            if not is_ready(self._view):
                ready_since = world.t
                if world.t - since >= limit:
                    missing = unready_reason(world, self._view)
                    raise _Stuck(f"not converged after {span(limit)} ({missing})")
        since = world.t
        while unknown := self.unknown_routes():
            if world.t - since >= ROUTES_LIMIT:
                self.warnings.append(f"the patch went on after {name}, although {unknown}")
                return
            yield POLL_INTERVAL

    def _what_runs_on(self, name: str) -> str:
        """Name a service that has a container on a node, or a task that may still start one."""
        view = self._view
        for container in view.truth.containers.values():
            if container.node == name:
                return f"a container of {container.service} still runs"
        facts = view.committed.node_named(name)
        if facts is None or not view.truth.is_up(name):
            return ""
        for service in view.committed.services.values():
            states = (service.tasks[id].status.state for id in facts.tasks if id in service.tasks)
            if any(TaskState.ASSIGNED <= state <= TaskState.RUNNING for state in states):
                return f"a task of {service.name} has not ended"
        return ""

    def _why_still_up(self, name: str) -> str:
        if name in self._view.truth.paused:
            return "its dockerd is frozen"
        return "its dockerd still runs" if self._world.host(name).up else ""

    def _why_not_ready(self, name: str) -> str:
        """Ask the node too: after a short reboot the managers have never taken it for down."""
        facts = self._view.committed.node_named(name)
        if name in self._view.truth.down:
            return "its dockerd doesn't run"
        if not self._world.is_registered(name):
            return "it has no session with a manager"
        is_listed = facts is not None and facts.node.status.state is NodeState.READY
        return "" if is_listed else "the managers don't list it as ready"
