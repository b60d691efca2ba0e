"""Implements the `patch` action: rolling maintenance that drains and reboots one node at a time.

    drain ──> empty ──> `wait` ──> shut down ──> off for `down` ──> boot ──> ready ──> activate
          ──> converged ──> `pause` before the next node

Invariants:
    I1. Every wait has a limit. A patch that exceeds it stops, and leaves the node as it is.
    I2. A patch is complete only when all of its nodes are done; `after: ID` counts from then.
    I3. Two patches never work on the same node at the same time.

Readiness is defined in `progress/waiting.py`. `report/story/patch_story.py` describes the steps.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import TypeAlias

from simswarm.docker.client import Done
from simswarm.report.sentences import format_span
from simswarm.runner.events.client import Clients
from simswarm.runner.events.operator import set_availability
from simswarm.runner.progress.waiting import (
    POLL_INTERVAL,
    compute_time_limit,
    explain_unready,
    is_ready,
)
from simswarm.runner.state.event_log import Command
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model import Event
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.committed import AvailabilityName
from simswarm.swarm.base.trace.scenario import PatchAdvanced, PatchStepName
from simswarm.swarm.model.defaults import UPDATE_MONITOR
from simswarm.swarm.model.objects import NodeState, TaskState
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.model.state_names import AVAILABILITY_NAMES
from simswarm.worlds.world import World

RETRY: Duration = SECOND
"""The delay before a failed command is retried."""
ROUTES_LIMIT: Duration = 60 * SECOND
"""The timeout for routing tables, proxies and load balancers to update once the tasks are ready.

Docker doesn't expose their state, so a real operator would continue even if they stayed stale.
"""

Pauses: TypeAlias = Iterator[Duration]
"""A generator that runs part of a patch and yields the durations to wait between steps."""
Boot: TypeAlias = Callable[[str], Duration]
"""A callback that powers on a machine and returns its boot time."""


class _StepTimeout(Exception):
    """A step of a rolling maintenance procedure has timed out."""


@dataclass(eq=False, repr=False)
class PatchRunner:
    """Runs the rolling maintenance procedures (`patch` events) of a run."""

    _world: World
    _view: ClusterView
    _clients: Clients
    _describe_stale_routes: Callable[[], str]
    """Describes stale routing state in a node, proxy or load balancer; empty if there is none."""
    _on_end: Callable[[Event, Instant], None]
    """Called when a patch is complete or has stopped."""
    under_way: list[Event] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)
    """The node and the reason for each aborted maintenance procedure."""
    _expected_end: Instant = 0
    _busy: set[str] = field(default_factory=set)
    """The nodes that are currently under maintenance."""

    def can_patch(self, name: str) -> bool:
        """Return True if a node is up and in the swarm."""
        truth = self._view.truth
        is_known = self._view.committed.find_node(name) is not None
        return is_known and name not in truth.left and not truth.is_unavailable(name)

    def start(self, event: Event, id: str | None, nodes: Sequence[str], boot: Boot) -> Command:
        """Start the rolling maintenance of `nodes`, of which at least one is a running member.

        `id` is the id of this occurrence of the event. The patch completes the returned command.
        """
        self.under_way.append(event)
        if id is not None:
            self._view.event_times.start_procedure(id)
            self._view.action_results.unfinished[id] = "the run ended before patching finished"
        procedure = Command(f"patch {' '.join(nodes)}")
        self._resume_patch(self._patch_nodes(event, id, nodes, boot, procedure))
        return procedure

    def get_required_end_time(self) -> Instant:
        """Return the estimated completion time of the rolling maintenance in progress.

        The time is in the future while a patch is in progress. Return 0 if no patch is in progress
        or all of them repeat indefinitely, so that they don't prolong the run.
        """
        if not self.under_way or all(event.is_endless for event in self.under_way):
            return 0
        return max(self._expected_end, self._world.t + SECOND)

    def _resume_patch(self, patch: Pauses) -> None:
        pause = next(patch, None)
        if pause is not None:
            self._world.env.call_in(pause, self._resume_patch, patch)

    def _patch_nodes(
        self, event: Event, id: str | None, nodes: Sequence[str], boot: Boot, procedure: Command
    ) -> Pauses:
        assert event.patch is not None
        for done, name in enumerate(nodes):
            least = (len(nodes) - done) * (event.patch.wait + event.patch.down + UPDATE_MONITOR)
            pause = event.patch.pause if done else 0
            self._expected_end = self._world.t + pause + least
            if pause:
                yield pause
            while name in self._busy:
                yield POLL_INTERVAL
            self._busy.add(name)
            try:
                yield from self._patch_node(event, name, boot)
            except _StepTimeout as stuck:
                self._abort_patch(event, id, name, f"the patch stopped at {name}: {stuck}")
                return
            finally:
                self._busy.remove(name)
        self._record_step(event, "", "complete")
        procedure.complete()
        if id is not None:
            self._view.action_results.unfinished.pop(id, None)
            self._view.event_times.complete_procedure(id, self._world.t)
        self._finish_patch(event, id)

    def _abort_patch(self, event: Event, id: str | None, name: str, message: str) -> None:
        self._finish_patch(event, id)
        self.failures.append(message)
        self._record_step(event, name, "stopped", message=message)
        if id is not None:
            self._view.action_results.unfinished[id] = f"the patch stopped at {name}"

    def _finish_patch(self, event: Event, id: str | None) -> None:
        self.under_way.remove(event)
        if id is not None:
            self._view.event_times.undo(id, self._world.t)
        self._on_end(event, self._world.t)

    def _record_step(
        self,
        event: Event,
        name: str,
        step: PatchStepName,
        *,
        down: float | None = None,
        availability: AvailabilityName | None = None,
        message: str | None = None,
    ) -> None:
        record = PatchAdvanced(
            event=event.id, step=step, down=down, availability=availability, message=message
        )
        self._world.observe(name, record)

    # ── one node ─────────────────────────────────────────────────────────────────────────────

    def _patch_node(self, event: Event, name: str, boot: Boot) -> Pauses:
        assert event.patch is not None
        view = self._view
        world = self._world
        facts = view.committed.find_node(name)
        if facts is None or not self.can_patch(name):
            why = "down" if name in view.truth.down else "not in the swarm"
            self._record_step(event, name, "skipped", message=why)
            return
        before = facts.node.spec.availability
        self._record_step(event, name, "drain")
        yield from self._set_availability(event, name, Availability.DRAIN)
        yield from self._wait_for_step(
            "the node is not drained", partial(self._describe_remaining_work, name)
        )
        if event.patch.wait:
            yield event.patch.wait
        self._record_step(event, name, "shutdown", down=event.patch.down / SECOND)
        world.shut_down(name)
        yield from self._wait_for_step(
            "the node has not shut down", partial(self._describe_pending_shutdown, name)
        )
        world.power_off(name)
        self._record_step(event, name, "off")
        yield event.patch.down
        yield boot(name)
        yield from self._wait_for_step(
            "the node has not become ready again", partial(self._describe_unready_node, name)
        )
        yield from self._set_availability(event, name, before)
        self._record_step(event, name, "back", availability=AVAILABILITY_NAMES[before])
        yield from self._wait_for_convergence()
        self._record_step(event, name, "done")

    def _wait_for_step(self, failure: str, reason: Callable[[], str]) -> Pauses:
        """Poll until a maintenance step is complete, which `reason` reports by an empty string.

        Raises:
            _StepTimeout: The time limit has expired.
        """
        since = self._world.t
        limit = self._compute_time_limit()
        while why := reason():
            if self._world.t - since >= limit:
                raise _StepTimeout(f"{failure} after {format_span(limit)} ({why})")
            yield POLL_INTERVAL

    def _compute_time_limit(self) -> Duration:
        services = self._view.committed.services.values()
        return compute_time_limit(self._world, (facts.service.spec for facts in services))

    def _set_availability(self, event: Event, name: str, availability: Availability) -> Pauses:
        """Send `docker node update` until it succeeds.

        Raises:
            _StepTimeout: The time limit has expired.
        """
        since = self._world.t
        limit = self._compute_time_limit()
        while True:
            responses: list[Done] = []
            request = set_availability((self._get_node_reference(name),), availability)
            request.event = event.id
            request.on_done = responses.append
            self._clients.ask(request)
            while not responses:  # Every request ends, by a timeout if need be.
                yield POLL_INTERVAL
            if not (error := " ".join(responses[0].error.split())):
                return
            if self._world.t - since >= limit:
                raise _StepTimeout(
                    f"'docker {request.method}' still fails after {format_span(limit)} ({error})"
                )
            yield RETRY

    def _get_node_reference(self, name: str) -> str:
        """Return a node's name, or its id if a machine has joined again under the same name."""
        committed = self._view.committed
        newest = committed.find_node(name)
        return newest.node.id if newest and len(committed.nodes_by_name[name]) > 1 else name

    def _wait_for_convergence(self) -> Pauses:
        """Wait until all services are ready and stable, and then until routing is up to date.

        Raises:
            _StepTimeout: The time limit has expired.
        """
        world = self._world
        limit = self._compute_time_limit()
        since = ready_since = world.t
        while world.t - ready_since < UPDATE_MONITOR:
            yield POLL_INTERVAL
            if not is_ready(self._view):
                ready_since = world.t
                if world.t - since >= limit:
                    missing = explain_unready(world, self._view)
                    raise _StepTimeout(f"not converged after {format_span(limit)} ({missing})")
        since = world.t
        while self._describe_stale_routes() and world.t - since < ROUTES_LIMIT:
            yield POLL_INTERVAL

    def _describe_remaining_work(self, name: str) -> str:
        """Describe a container or task that is still active on a node, if there is one."""
        view = self._view
        for container in view.truth.containers.values():
            if container.node == name:
                return f"a container of {container.service} is still running"
        facts = view.committed.find_node(name)
        if facts is None or not view.truth.is_up(name):
            return ""
        for service in view.committed.services.values():
            states = (service.tasks[id].status.state for id in facts.tasks if id in service.tasks)
            if any(TaskState.ASSIGNED <= state <= TaskState.RUNNING for state in states):
                return f"a task of {service.name} has not terminated yet"
        return ""

    def _describe_pending_shutdown(self, name: str) -> str:
        if name in self._view.truth.paused:
            return "dockerd is paused"
        return "dockerd is still running" if self._world.host(name).up else ""

    def _describe_unready_node(self, name: str) -> str:
        """Return the reason why a rebooted node isn't ready, or an empty string.

        The node itself is checked too, because the managers don't notice a short reboot.
        """
        facts = self._view.committed.find_node(name)
        if name in self._view.truth.down:
            return "dockerd is not running"
        if not self._world.is_registered(name):
            return "the node has no session with a manager"
        if any(name == target for _, target in self._view.list_delayed_connections()):
            return "the other managers have not reconnected to the node"
        is_listed = facts is not None and facts.node.status.state is NodeState.READY
        return "" if is_listed else "the managers don't list the node as ready"
