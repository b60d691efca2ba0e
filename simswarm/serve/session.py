"""Run a simulation alongside real time, and pass the changes of its clients to the runner.

Invariants:
    I1. Only `inject` modifies the simulation, and only through a scenario event without secrets.
    I2. The simulation runs in the event loop, in time slices (turns) of about `TURN_SECONDS`.
        Handlers only observe it between simulation steps.
    I3. A simulation that can't keep up with its speed leaves half of the real time to clients.
    I4. At speed `MANUAL`, only `advance` and write requests move the clock.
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

from simswarm.docker.addresses import Endpoint
from simswarm.docker.client import Done
from simswarm.runner.interactive import InteractiveRunner
from simswarm.runner.state.variables import build_variables
from simswarm.runner.support import require_supported_scenario
from simswarm.scenario.loading.load import load_interactive_scenario
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.scenario.shipped import find_scenario
from simswarm.serve.streams import POLL_SECONDS
from simswarm.serve.timestamps import Timestamps
from simswarm.swarm.base.errors import FailedPrecondition
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.strategies import Strategy
from simswarm.swarm.wire.control import Result
from simswarm.worlds.sim.trace_store import TraceStore
from simswarm.worlds.sim.traffic.requests import RequestOutcome
from simswarm.worlds.sim.world import SimulatedWorld, as_simulated

PartT = TypeVar("PartT")

DEFAULT_SCENARIO = "simswarm: 1\nname: session\n"
MANUAL = 0.0
"""The speed at which only `advance` and the latency of writes move the clock."""
MAX = math.inf
"""The speed `max`, at which simulated time passes only while a request is waiting."""
MAX_SPEED_FACTOR = 1e6
TURN_SECONDS = 0.02
STREAM_SPEED = 1000
"""The speed factor that is used at `MAX` while only streams are open.

Without this limit, an idle swarm would age by years within a minute.
"""
LAG_LIMIT_SECONDS = 1.0
"""The maximum lag in real seconds; a simulation that lags more doesn't try to catch up."""
WATCH_PERIOD: Duration = 250 * MILLISECOND
"""The interval in simulated time at which streams collect new data, regardless of the speed."""
BACKLOG_LIMIT = 10_000
"""The number of stream items buffered for a slow client. Later items may be lost, as in dockerd."""


def load_served_scenario(
    file: str | None, settings: Mapping[str, Any], strategy: Strategy | None = None
) -> Scenario:
    """Load the scenario to serve. It pins digests by default, because a `push` may be injected.

    Raises:
        ScenarioError: The scenario is invalid, or does not describe a full swarm.
    """
    source = DEFAULT_SCENARIO if file is None else find_scenario(file)
    scenario = load_interactive_scenario(source, settings)
    scenario = scenario.with_strategy(strategy or scenario.cluster.strategy)
    require_supported_scenario(scenario)
    if scenario.cluster.digests is not None:
        return scenario
    cluster = scenario.cluster.model_copy(update={"digests": True})
    return scenario.model_copy(update={"cluster": cluster})


def parse_speed(text: str) -> float:
    """Parse a simulation speed: `max`, or a factor such as `10` or `10x`.

    Raises:
        ValueError: The string is neither `max` nor a factor in the valid range.
    """
    if text == "max":
        return MAX
    with suppress(ValueError):
        if 0 <= (factor := float(text.removesuffix("x"))) <= MAX_SPEED_FACTOR:
            return factor
    raise ValueError(
        f"expected 'max' or a speed factor between 0 and {MAX_SPEED_FACTOR:,.0f}, found '{text}'"
    )


class Session:
    """An interactive swarm simulation that Docker API clients can query and modify.

    Simulated time advances only while the `run` coroutine is running.
    """

    def __init__(
        self,
        scenario: Scenario,
        speed: float,
        observe: Callable[[SimulatedWorld], None] | None = None,
    ) -> None:
        """Create the simulation, and bootstrap the swarm that the scenario describes.

        Args:
            scenario: The scenario to serve.
            speed: Simulated seconds per real second, `MANUAL` or `MAX`.
            observe: A function that adds observers to the world before its nodes boot.

        Raises:
            FailedPrecondition: The scenario has `begin: converged`, but the swarm doesn't converge.
        """
        self.runner = InteractiveRunner(scenario)
        self.world = as_simulated(self.runner.world)
        if observe is not None:
            observe(self.world)
        self.runner.form()
        if self.runner.startup.failure:
            raise FailedPrecondition(f"begin: {self.runner.startup.failure}")
        self.runner.advance(0)
        self.speed = speed
        self.addresses = self.runner.state.addresses
        assert isinstance(self.world.trace, TraceStore)
        self.world.trace.blocks_in_memory = 0  # a session may last for days
        self.recorder = self.runner.recorder
        self.recorder.spool = tempfile.TemporaryFile("w+", encoding="utf-8")  # noqa: SIM115 - see close
        self.waiting: list[tuple[Event, bool]] = []
        """The pending `after` and `when` events, each with the previous value of its trigger."""
        self._anchor = (time.monotonic(), 0)
        """A real time and the corresponding simulated time, used to pace the simulation."""
        self.timestamps = Timestamps(self.wall)
        self._watchers: list[Callable[[], None]] = []
        self._next_watch: Instant = 0
        self._sleepers: list[tuple[Instant, int, asyncio.Future[None]]] = []
        self._sleeper_ids = count()
        self._calls = self._streams = 0
        self._fast_forward_until: Instant = 0
        self._spent_until: Instant = 0
        self._wakeup = asyncio.Event()
        self.has_new_request = False
        """A flag that the server sets on each request, so that a lagging simulation yields."""
        self.on_instant: Callable[[], None] | None = None
        """A callback for each result of `find_next_instant` that the clock reaches.

        If it pauses the clock, the clock stops at that very instant, whatever the speed was.
        """

    def close(self) -> None:
        """Delete the temporary file of the recording."""
        self.recorder.spool.close()

    # ── time ─────────────────────────────────────────────────────────────────────────────────

    @property
    def now(self) -> Instant:
        """The simulated time since the swarm was formed, in nanoseconds."""
        return self.runner.end

    @property
    def wall(self) -> Instant:
        """The current simulated wall-clock time, without any clock skew."""
        return self.world.wall_clock_epoch + self.now

    def set_speed(self, speed: float) -> None:
        """Change the simulation speed from now on."""
        self._anchor = (time.monotonic(), self.now)
        self.speed = speed
        self._resume_clock()

    def _resume_clock(self) -> None:
        self.timestamps.resume(self.wall)
        self._wakeup.set()

    def tick(self) -> None:
        """Advance simulated time by 1 ns, so that the next change gets an up-to-date timestamp."""
        self._resume_clock()
        self._advance_simulation(self.now + 1)

    def find_next_instant(self) -> Instant:
        """Return the next time at which something is due, or the next full second if it is earlier.

        These times don't depend on real time or on the speed. The full seconds serve conditions
        on `time`.
        """
        next_second = (self.now // SECOND + 1) * SECOND
        return int(min(self.world.env.next_due() - self.world.origin, next_second))

    @property
    def _is_request_driven(self) -> bool:
        """True if the clock is driven by requests rather than by real time."""
        return self.speed in (MANUAL, MAX)

    async def run(self) -> None:
        """Advance the simulation at the configured speed until the task is cancelled."""
        self._anchor = (time.monotonic(), self.now)
        while True:
            self._wakeup.clear()
            is_behind = self._run_time_slice()
            pause = TURN_SECONDS / 10 if self._calls or self._sleepers else TURN_SECONDS
            is_clock_stopped = self.speed == MANUAL or (self.speed == MAX and not self._streams)
            if is_behind:
                # Pause for a new request: it needs several event loop iterations, and each
                # of them would otherwise wait for a full time slice.
                has_request = self.has_new_request
                self.has_new_request = False
                await asyncio.sleep(TURN_SECONDS if has_request else 0)
                continue
            with suppress(TimeoutError):
                async with asyncio.timeout(None if is_clock_stopped else pause):
                    await self._wakeup.wait()

    def _run_time_slice(self) -> bool:
        """Run the simulation for one time slice; return True if it is still behind its target."""
        start = time.monotonic()
        end = max(
            self._compute_target_simulated_time(start),
            self._fast_forward_until,
            self._spent_until if self._is_request_driven else 0,
        )
        speed = self.speed
        must_pause = False
        while self.now < end or (self._is_request_driven and self._calls):
            if must_pause:
                return True
            limits = [max(self.world.env.next_due() - self.world.origin, self.now + MILLISECOND)]
            instant = None if self.on_instant is None else self.find_next_instant()
            if instant is not None:
                limits.append(instant)
            if self._sleepers:
                limits.append(self._sleepers[0][0])
            if end > self.now:
                limits.append(end)
            sleepers = len(self._sleepers)
            self._advance_simulation(int(min(limits)))
            if self.waiting:
                self._fire_triggered_events()
            if self.on_instant is not None and self.now == instant:
                self.on_instant()
            # A sleeping coroutine must resume at its wake-up time, not at the end of an `advance`.
            is_skipping = self.speed == MANUAL or self.now < self._fast_forward_until
            has_woken = is_skipping and len(self._sleepers) < sleepers
            must_pause = has_woken or self.speed != speed or time.monotonic() - start > TURN_SECONDS
        return False

    def _compute_target_simulated_time(self, real: float) -> Instant:
        """Return the simulated time that the session should have reached at a given real time."""
        if self.speed == MANUAL:
            return self.now
        if self.speed == MAX:
            return self.now + (int(TURN_SECONDS * STREAM_SPEED * SECOND) if self._streams else 0)
        rate = self.speed * SECOND
        due = self._anchor[1] + int((real - self._anchor[0]) * rate)
        if not -MILLISECOND <= due - self.now <= LAG_LIMIT_SECONDS * rate:
            # Keep one turn of a lag, or the clock would stand still while every turn is late.
            due = self.now + (int(TURN_SECONDS * rate) if due > self.now else 0)
            self._anchor = (real, due)
        return due

    def _advance_simulation(self, to: Instant) -> None:
        self.runner.advance(to)
        self._on_time_passed()

    def _on_time_passed(self) -> None:
        to = self.now
        self.timestamps.record_progress(self.wall)
        if to >= self._next_watch:
            self._next_watch = to + WATCH_PERIOD
            for collect in self._watchers:
                collect()
        while self._sleepers and self._sleepers[0][0] <= to:
            sleeper = heappop(self._sleepers)[2]
            if not sleeper.done():
                sleeper.set_result(None)

    async def sleep(self, span: Duration) -> None:
        """Wait until `span` of simulated time has passed, without advancing the clock."""
        if span > 0:
            sleeper = asyncio.get_running_loop().create_future()
            heappush(self._sleepers, (self.now + span, next(self._sleeper_ids), sleeper))
            await sleeper

    async def advance(self, span: Duration) -> None:
        """Advance the clock by `span` as fast as possible, regardless of the speed setting."""
        end = self.now + span
        while self.now < end:  # in chunks, so that the clock stops soon after a cancellation
            part = min(end - self.now, 60 * SECOND)
            self._fast_forward_until = max(self._fast_forward_until, self.now + part)
            self._resume_clock()
            await self.sleep(part)

    async def simulate_latency(self, span: Duration) -> None:
        """Simulate request latency: wait for `span`, and advance the clock if requests drive it."""
        self._spent_until = max(self._spent_until, self.now + span)
        self._wakeup.set()
        await self.sleep(span)

    async def wait(self, span: Duration) -> None:
        """Wait for `span` of simulated time on behalf of a streaming response."""
        if self.speed == MAX:
            await self.simulate_latency(span)
        else:
            with self.keep_clock_running():
                await self.sleep(span)

    async def watch(
        self, read: Callable[[], Iterable[PartT]], *, is_endless: bool
    ) -> AsyncGenerator[PartT, None]:
        """Call `read` periodically in simulated time, and yield the items that it returns.

        Args:
            read: A callback that returns the new items. It must not modify the simulation.
            is_endless: True to keep the clock running at speed `MAX` while the generator is open.
        """
        parts = list(read())

        def collect() -> None:
            if len(parts) < BACKLOG_LIMIT:
                parts.extend(read())

        self._watchers.append(collect)
        try:
            with self.keep_clock_running() if is_endless else nullcontext():
                while True:
                    ready = parts
                    parts = []
                    for part in ready:
                        yield part
                    await asyncio.sleep(POLL_SECONDS)
                    collect()
        finally:
            self._watchers.remove(collect)

    @contextmanager
    def keep_clock_running(self) -> Iterator[None]:
        """Return a context manager that keeps simulated time advancing during a long wait."""
        self._streams += 1
        self._wakeup.set()
        try:
            yield
        finally:
            self._streams -= 1

    # ── changes ──────────────────────────────────────────────────────────────────────────────

    def inject(
        self,
        event: Event,
        at: Instant | None = None,
        on_response: Callable[[Any], None] | None = None,
    ) -> None:
        """Inject a scenario event, now or at the time `at`; see `InteractiveRunner.inject`."""
        self._resume_clock()
        self.runner.inject(event, at, on_response)
        self._on_time_passed()

    def await_trigger(self, event: Event) -> None:
        """Queue an event until its trigger (`after` or `when`) fires; only then is it recorded."""
        self.waiting.append((event, event.when is not None and self._is_event_triggered(event)))
        self._fire_triggered_events()

    def _is_event_triggered(self, event: Event) -> bool:
        view = self.runner.state
        if event.when is not None:
            return event.when.evaluate({**build_variables(view), "time": self.now / SECOND})
        return event.after is not None and view.event_times.resolve_time(event.after) is not None

    def _fire_triggered_events(self) -> None:
        """Fire the pending events whose trigger has changed from false to true."""
        states = [
            (event, was_true, self._is_event_triggered(event)) for event, was_true in self.waiting
        ]
        self.waiting = [
            (event, is_true) for event, was_true, is_true in states if was_true or not is_true
        ]
        times = self.runner.state.event_times
        due = [event for event, was_true, is_true in states if is_true and not was_true]
        for event in due:
            self.inject(event, None if event.after is None else times.resolve_time(event.after))
        if due:
            self._fire_triggered_events()  # The fired events may trigger other pending events.

    async def call(self, node: str, request: Value, text: str) -> Result | None:
        """Send a request to a node; return its response, or None if the node doesn't respond."""
        call = actions.Call(node=node, text=text, request=request)
        return await self._inject_and_wait(
            Event.model_construct(id=None, call=call), asyncio.Queue[Result | None]()
        )

    async def run_docker(self, action: actions.Docker) -> Done:
        """Run a docker command as a recorded event, and return its result."""
        return await self._inject_and_wait(
            Event.model_construct(id=None, docker=action), asyncio.Queue[Done]()
        )

    def advertise(self, node: str, endpoint: Endpoint) -> None:
        """Change a node's address, and record the change because later events may refer to it."""
        if endpoint != self.addresses.get_endpoint(node):
            call = actions.Call(node=node, text=f"advertise {endpoint}", advertise=str(endpoint))
            self.inject(Event.model_construct(id=None, call=call))

    async def send_request(self, request: actions.Request) -> RequestOutcome:
        """Send the request of a `request` event, and return its outcome.

        Raises:
            FailedPrecondition: The scenario doesn't set `cluster.requests`.
        """
        if not self.runner.scenario.cluster.requests:
            raise FailedPrecondition("a request needs the setting cluster.requests=on")
        return await self._inject_and_wait(
            Event.model_construct(id=None, request=request), asyncio.Queue[RequestOutcome]()
        )

    async def _inject_and_wait(self, event: Event, responses: asyncio.Queue[PartT]) -> PartT:
        def receive(response: PartT) -> None:
            self._calls -= 1
            responses.put_nowait(response)

        self._calls += 1
        self.inject(event, on_response=receive)
        return await responses.get()

    def recording(self) -> str:
        """Return the session so far as the text of a scenario file."""
        return self.runner.recording()
