"""Runs a simulation alongside real time, and records everything that clients do to it.

Invariants:
    I1. Only `inject` changes the simulation, and only by a scenario event. Each event gets an
        instant of its own at which nothing else is due, so a replay has no ties to break.
    I2. The simulation runs in the event loop, in turns of about `TURN_SECONDS`. Handlers see it
        between steps.
    I3. A simulation that is behind its speed leaves clients as much time as it takes itself.
    I4. At the speed `MANUAL`, only `advance` and writes move the clock.
"""

from __future__ import annotations

import asyncio
import math
import tempfile
import time
from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, nullcontext, suppress
from heapq import heappop, heappush
from itertools import count
from typing import Any, TypeVar

from simswarm.runner.results.recorded_digest import digest_lines
from simswarm.runner.runner import ScenarioRunner, require_swarm
from simswarm.runner.state.variables import snapshot
from simswarm.scenario.loading.load import load_interactive, load_locked
from simswarm.scenario.loading.variables import used_variables, without_variables
from simswarm.scenario.loading.write import in_words, written
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.scenario.shipped import find_scenario
from simswarm.serve.streams import POLL_SECONDS
from simswarm.serve.timestamps import Timestamps
from simswarm.swarm.base.errors import FailedPrecondition
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant, format_duration
from simswarm.swarm.base.values import Value
from simswarm.swarm.wire.control import Result
from simswarm.worlds.sim.trace_store import TraceStore

PartT = TypeVar("PartT")

DEFAULT_SCENARIO = "simswarm: 1\nname: session\n"
MANUAL = 0.0
"""The speed at which only `advance` and the latency of writes move the clock."""
MAX = math.inf
"""The speed at which time only passes while a request waits."""
FASTEST = 1e6
TURN_SECONDS = 0.02
STREAM_SPEED = 1000
"""The limit of `MAX` while only streams are open; an idle swarm would age years in a minute."""
LAG_LIMIT_SECONDS = 1.0
"""A simulation that is further behind its speed doesn't try to catch up."""
WATCH_PERIOD: Duration = 250 * MILLISECOND
"""Streams collect their parts at least this often, however fast time passes."""
BACKLOG_LIMIT = 10_000
"""Parts of a stream that wait for a slow client. Later ones may be lost, as in dockerd."""


def load_served(file: str | None, settings: Mapping[str, Any]) -> Scenario:
    """Load a scenario to serve, with `cluster.commands` and `digests` on unless it sets them.

    Raises:
        ScenarioError: it is invalid, or describes no whole swarm.
    """
    source = DEFAULT_SCENARIO if file is None else find_scenario(file)
    scenario = load_interactive(source, settings)
    require_swarm(scenario)
    unset = {"commands", "digests"} - scenario.cluster.model_fields_set
    cluster = scenario.cluster.model_copy(update=dict.fromkeys(sorted(unset), True))
    return scenario.model_copy(update={"cluster": cluster})


def parse_speed(text: str) -> float:
    """Read `max` or a factor.

    Raises:
        ValueError: it is neither.
    """
    if text == "max":
        return MAX
    with suppress(ValueError):
        if 0 <= (factor := float(text.removesuffix("x"))) <= FASTEST:
            return factor
    raise ValueError(f"expected 'max' or a factor from 0 to {FASTEST:,.0f}, found '{text}'")


class Session:
    """A served simulation. `run` must be running for time to pass."""

    def __init__(self, scenario: Scenario, speed: float) -> None:
        """Form the scenario's swarm. `speed`: simulated seconds per second, or `MAX`.

        Raises:
            FailedPrecondition: the scenario has `begin: converged`, and doesn't get there.
        """
        self.runner = ScenarioRunner(scenario)
        self.runner.form()
        if self.runner.begin_failure:
            raise FailedPrecondition(f"begin: {self.runner.begin_failure}")
        self.runner.advance(0)
        self.world, self.speed = self.runner.world, speed
        assert isinstance(self.world.trace, TraceStore)
        self.world.trace.blocks_in_memory = 0  # a session may last for days
        self._listeners = self.runner.simulation.actions.calls.listeners
        events = self.runner.scenario.events
        self.event_ids = [event.id for event in events if event.id is not None]
        self.waiting: list[tuple[Event, bool]] = []
        """Injected events with `after` or `when`, each with the last value of its trigger."""
        self._number = len(events)
        self._used_variables: set[str] = set()
        self.joining = {event.join.node for event in events if event.join is not None}
        """The nodes that events have let join, or will at a known time."""
        self._spool = tempfile.TemporaryFile("w+", encoding="utf-8")  # noqa: SIM115 - see close
        self._spool.writelines(f"- {in_words(event)}\n" for event in events)
        self._anchor = (time.monotonic(), 0)
        """A real and a simulated time that correspond."""
        self.timestamps = Timestamps(self.wall)
        self._watchers: list[Callable[[], None]] = []
        self._next_watch: Instant = 0
        self._sleepers: list[tuple[Instant, int, asyncio.Future[None]]] = []
        self._tickets = count()
        self._calls = self._streams = 0
        self._rush_until: Instant = 0
        self._spent_until: Instant = 0
        self._wakeup = asyncio.Event()
        self.has_new_request = False
        """Set by the server for each request, and cleared by the next turn that is behind."""

    def close(self) -> None:
        """Delete the temporary file of the recording."""
        self._spool.close()

    # ── time ─────────────────────────────────────────────────────────────────────────────────

    @property
    def now(self) -> Instant:
        """Nanoseconds since the swarm was up."""
        return self.runner.end

    @property
    def wall(self) -> Instant:
        """The time of a correct simulated wall clock."""
        return self.world.wall_origin + self.now

    def set_speed(self, speed: float) -> None:
        """Go on at another speed."""
        self.speed, self._anchor = speed, (time.monotonic(), self.now)
        self._resume()

    def _resume(self) -> None:
        self.timestamps.resume(self.wall)
        self._wakeup.set()

    def tick(self) -> None:
        """Let a nanosecond pass, so that a change gets the real present as its timestamp."""
        self._resume()
        self._advance(self.now + 1)

    @property
    def _is_driven(self) -> bool:
        """True if requests move the clock, and real time doesn't."""
        return self.speed in (MANUAL, MAX)

    async def run(self) -> None:
        """Let time pass until cancelled."""
        self._anchor = (time.monotonic(), self.now)
        while True:
            self._wakeup.clear()
            is_behind = self._take_turn()
            pause = TURN_SECONDS / 10 if self._calls or self._sleepers else TURN_SECONDS
            stands_still = self.speed == MANUAL or (self.speed == MAX and not self._streams)
            if is_behind:
                # A request needs several rounds of the event loop; each would wait for a turn.
                is_asked, self.has_new_request = self.has_new_request, False
                await asyncio.sleep(TURN_SECONDS if is_asked else 0)
                continue
            with suppress(TimeoutError):
                async with asyncio.timeout(None if stands_still else pause):
                    await self._wakeup.wait()

    def _take_turn(self) -> bool:
        """Advance towards the time that is due; return True if there is more to do."""
        start = time.monotonic()
        end = max(self._due(start), self._rush_until, self._spent_until if self._is_driven else 0)
        must_pause = False
        while self.now < end or (self._is_driven and self._calls):
            if must_pause:
                return True
            limits = [max(self.world.env.next_due() - self.world.origin, self.now + MILLISECOND)]
            limits += [self._sleepers[0][0]] if self._sleepers else []
            limits += [end] if end > self.now else []
            sleepers = len(self._sleepers)
            self._advance(int(min(limits)))
            if self.waiting:
                self._fire_waiting()
            # A sleeper must go on at its own time, not at the end of an `advance`.
            has_woken = len(self._sleepers) < sleepers and self.now < self._rush_until
            must_pause = has_woken or time.monotonic() - start > TURN_SECONDS
        return False

    def _due(self, real: float) -> Instant:
        if self.speed == MANUAL:
            return self.now
        if self.speed == MAX:
            return self.now + (int(TURN_SECONDS * STREAM_SPEED * SECOND) if self._streams else 0)
        rate = self.speed * SECOND
        due = self._anchor[1] + int((real - self._anchor[0]) * rate)
        if not -MILLISECOND <= due - self.now <= LAG_LIMIT_SECONDS * rate:
            self._anchor, due = (real, self.now), self.now
        return due

    def _advance(self, to: Instant) -> None:
        self.runner.advance(to)
        self.timestamps.follow(self.wall)
        if to >= self._next_watch:
            self._next_watch = to + WATCH_PERIOD
            for collect in self._watchers:
                collect()
        while self._sleepers and self._sleepers[0][0] <= to:
            sleeper = heappop(self._sleepers)[2]
            if not sleeper.done():
                sleeper.set_result(None)

    async def sleep(self, span: Duration) -> None:
        """Wait until a span of simulated time has passed, without making it pass."""
        if span > 0:
            sleeper = asyncio.get_running_loop().create_future()
            heappush(self._sleepers, (self.now + span, next(self._tickets), sleeper))
            await sleeper

    async def advance(self, span: Duration) -> None:
        """Let a span of time pass as fast as possible, whatever the speed."""
        end = self.now + span
        while self.now < end:  # in parts, so that time stops soon after a cancellation
            part = min(end - self.now, 60 * SECOND)
            self._rush_until = max(self._rush_until, self.now + part)
            self._resume()
            await self.sleep(part)

    async def spend(self, span: Duration) -> None:
        """Let a request take a span of simulated time."""
        self._spent_until = max(self._spent_until, self.now + span)
        self._wakeup.set()
        await self.sleep(span)

    async def wait(self, span: Duration) -> None:
        """Let a stream wait for a span of simulated time."""
        if self.speed == MAX:
            await self.spend(span)
        else:
            with self.streaming():
                await self.sleep(span)

    async def watch(
        self, read: Callable[[], Iterable[PartT]], *, is_endless: bool
    ) -> AsyncGenerator[PartT, None]:
        """Yield what `read` returns, now and as time passes, until the caller closes this.

        `read` must not change the simulation. `is_endless`: keep time running at `MAX`.
        """
        parts = list(read())

        def collect() -> None:
            if len(parts) < BACKLOG_LIMIT:
                parts.extend(read())

        self._watchers.append(collect)
        try:
            with self.streaming() if is_endless else nullcontext():
                while True:
                    ready, parts = parts, []
                    for part in ready:
                        yield part
                    await asyncio.sleep(POLL_SECONDS)
                    collect()
        finally:
            self._watchers.remove(collect)

    @contextmanager
    def streaming(self) -> Iterator[None]:
        """Keep time running for a request that waits for an unknown time."""
        self._streams += 1
        self._wakeup.set()
        try:
            yield
        finally:
            self._streams -= 1

    # ── changes ──────────────────────────────────────────────────────────────────────────────

    @property
    def event_count(self) -> int:
        """The number of recorded events, which is the number of the next one."""
        return self._number

    def inject(self, event: Event, at: Instant | None = None) -> None:
        """Fire an event now, or schedule it for a later time. One with `every` starts now."""
        self._resume()
        while self.world.env.next_due() <= self.world.now:
            self._advance(self.now + 1)
        now, number = self.now + 1, self._number
        timed: dict[str, object]
        if event.every is not None:
            start = max(now, event.every.start)
            timed = {"every": event.every.model_copy(update={"start": start})}
        else:
            timed = {"at": max(now, at or 0), "after": None, "when": None}
        if timed.get("at") != now:
            self._add(Event.model_validate({"at": f"{now}ns", "note": f"{event.verb} is planned"}))
        self._add(event.model_copy(update=timed))
        self._advance(now)
        if event.call is not None:
            self.runner.simulation.timeline.forget(number)
        elif event.id is not None:
            self.event_ids.append(event.id)

    def await_trigger(self, event: Event) -> None:
        """Inject an event when its `after` or `when` is due; it is recorded with that time."""
        self.waiting.append((event, event.when is not None and self._is_triggered(event)))
        self._fire_waiting()

    def _is_triggered(self, event: Event) -> bool:
        view = self.runner.simulation.view
        if event.when is not None:
            return event.when.evaluate({**snapshot(view), "time": self.now / SECOND})
        return event.after is not None and view.event_times.moment(event.after) is not None

    def _fire_waiting(self) -> None:
        states = [(event, held, self._is_triggered(event)) for event, held in self.waiting]
        self.waiting = [(event, holds) for event, held, holds in states if held or not holds]
        times = self.runner.simulation.view.event_times
        for event in (due := [event for event, held, holds in states if holds and not held]):
            self.inject(event, None if event.after is None else times.moment(event.after))
        if due:
            self._fire_waiting()  # others may wait for these

    def _add(self, event: Event) -> None:
        self._spool.write(f"- {in_words(event)}\n")
        if event.join is not None:
            self.joining.add(event.join.node)
        self._used_variables |= used_variables((), [event])
        self.runner.simulation.inject(self._number, event)
        self._number += 1

    async def call(self, node: str, request: Value, text: str) -> Result | None:
        """Send a request to a node, and return its answer; None if the node doesn't answer."""
        answers, number = asyncio.Queue[Result | None](), self._number

        def receive(result: Result | None) -> None:
            self._calls -= 1
            del self._listeners[number]
            answers.put_nowait(result)

        self._listeners[number] = receive
        self._calls += 1
        call = actions.Call(node=node, text=text, request=request)
        self.inject(Event.model_construct(id=None, call=call))
        return await answers.get()

    # ── results ──────────────────────────────────────────────────────────────────────────────

    @property
    def base_scenario(self) -> Scenario:
        """The served scenario, without the settings of nodes that no event has added so far."""
        scenario = self.runner.scenario
        known = self.joining | self.world.hosts.keys()
        nodes = {name: node for name, node in scenario.cluster.nodes.items() if name in known}
        cluster = scenario.cluster.model_copy(update={"nodes": nodes})
        return scenario.model_copy(update={"cluster": cluster})

    def recorded_scenario(self) -> Scenario:
        """Return the session so far, with the variables and nodes that later events may need."""
        recorded, variables = load_locked(self._write({})), self.runner.scenario.all_variables
        unused = variables.keys() - recorded.env.keys()
        kept = {"env": variables, "cluster": self.runner.scenario.cluster}
        return without_variables(recorded.model_copy(update=kept), unused)

    def recording(self) -> str:
        """Return the session so far as a scenario file.

        Events that have failed or are still to come get `may_fail`, so that the file can pass.
        """
        failures = self.runner.simulation.find_failed_events()
        return self._write(
            {
                failure.number: failure.event.model_copy(update={"may_fail": True})
                for failure in failures
            }
        )

    def _write(self, replacements: Mapping[int, Event]) -> str:
        scenario = self.base_scenario.model_copy(update={"events": (), "until": None})
        unused = scenario.origin.unused_variables.keys() - self._used_variables
        scenario = without_variables(scenario, unused)
        head = written(scenario, "A session of `simswarm serve`. `simswarm run` repeats it.")
        self._spool.seek(0)
        events = "".join(
            f"- {in_words(replacements[number])}\n" if number in replacements else line
            for number, line in enumerate(self._spool)
        )
        return f"{head}until: {format_duration(self.now)}\n{digest_lines(self.world.digest)}" + (
            f"events:\n{events}" if events else ""
        )
