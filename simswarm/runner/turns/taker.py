"""Decides when each turn begins.

Invariants:
    I1. A turn gets at least the time that it would get as the last event of a run.
    I2. A manager's turn overlaps no random fault of a manager, unless that fault never ends. The
        budget of random faults can therefore leave turns out (`faults/budget.py`).
"""

from __future__ import annotations

from simswarm.runner.faults.budget import CATCH_UP_TIME, find_passing_random_outages
from simswarm.runner.rest import SLICE, RestWait
from simswarm.runner.simulation import Simulation
from simswarm.runner.state.turns import Turn, TurnProgress
from simswarm.runner.turns.order import TurnOrder, list_entrances, list_losses_to_see
from simswarm.scenario.model import Event
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, Instant


class _TurnLength(RestWait):
    """The end of one turn."""

    grace = 2 * MINUTE
    quiet_time = 15 * SECOND  # A flow that loses only some of its requests must still be seen.

    def __init__(
        self, simulation: Simulation, event: Event, now: Instant, *, is_first: bool
    ) -> None:
        super().__init__(simulation)
        self._event = event
        self._fault_end = now + (event.undo_after or 0)
        self._is_first = is_first

    @property
    def last_event(self) -> Instant:
        """The end of this turn's fault."""
        return self._fault_end

    @property
    def known_end(self) -> Instant:
        """The earliest time at which this turn can end."""
        simulation = self._simulation
        deadline = simulation.expectations.get_required_end_time(self._event)
        return max(self._fault_end, deadline, simulation.actions.boots.last_end)

    def _get_extra_run_time(self) -> Duration | None:
        # Zero only says that a flow fails, and `_list_awaited_flows` decides whether that matters.
        return super()._get_extra_run_time() or None

    def _list_awaited_flows(self) -> list[str]:
        """Return the flows, but after the first turn only those that have ever succeeded."""
        view = self._simulation.view
        return [
            name for name in view.flows if self._is_first or name in view.requests.last_services
        ]


class TurnTaker:
    """Takes the turns of one event, from the time at which its trigger fires."""

    def __init__(self, simulation: Simulation, number: int, work_limit: Duration) -> None:
        """Prepare the turns of the event with the index `number`.

        Work under way, such as a slow start, prolongs a turn by at most `work_limit`.
        """
        scenario = simulation.scenario
        self._simulation = simulation
        self._view = view = simulation.view
        self._number = number
        self._event = event = scenario.events[number]
        self._work_limit = work_limit
        assert event.each is not None
        losses = list_losses_to_see(event, scenario, view, simulation.inferred)
        entrances = list_entrances(scenario, view, simulation.inferred)
        self._order = TurnOrder(view, event.each, losses, entrances)
        self._random_outages = find_passing_random_outages(scenario)
        self._progress = TurnProgress()
        self._turn: _TurnLength | None = None
        """The turn that has begun, until it is over."""

    def begin(self) -> None:
        """Take the first turn now, or as soon as it is allowed."""
        self._view.turns[self._number] = self._progress
        if self._event.id is not None:
            self._view.event_times.turns[self._event.id] = self._progress
        self._continue(self._view.now)

    def _continue(self, now: Instant) -> None:
        if self._turn is not None and self._turn.is_at_rest(now, self._turn.known_end):
            self._turn = None
        if self._turn is None:
            self._take_next_turn(now)
        if self._progress.is_under_way:
            world = self._simulation.world
            at = now - now % SLICE + SLICE
            world.env.call_at(world.origin + at, self._on_timer, at)

    def _on_timer(self, now: Instant) -> None:
        if self._view.event_times.end is None:
            self._view.now = self._simulation.world.t
            self._continue(now)

    def _take_next_turn(self, now: Instant) -> None:
        candidates = self._order.list_candidates()
        if not candidates:
            self._finish(now)
            return
        node = next((node for node in candidates if not self._must_wait(node, now)), None)
        if node is None:
            return
        is_first = not self._progress.begun
        self._turn = _TurnLength(self._simulation, self._event, now, is_first=is_first)
        self._turn.work_limit = self._work_limit
        self._order.take(node)
        self._progress.begun.append(Turn(now, node))
        self._simulation.take_turn(self._number, (node,))

    def _must_wait(self, node: str, now: Instant) -> bool:
        """Return True for a manager whose turn would overlap a random fault of a manager (I2)."""
        boot = self._simulation.scenario.cluster.max_boot_time
        back_at = now + (self._event.undo_after or 0) + boot + CATCH_UP_TIME
        return node in self._view.members and any(
            outage.start < back_at and now < outage.end + CATCH_UP_TIME
            for outage in self._random_outages
        )

    def _finish(self, now: Instant) -> None:
        if not self._progress.begun:  # The event then reports that its target has matched nothing.
            self._simulation.take_turn(self._number, ())
        self._progress.ended_at = now
        self._progress.hidden = self._order.list_hidden_losses()
