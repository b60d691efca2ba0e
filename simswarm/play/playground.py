"""Own the state that all prompts share: the simulation, the files and the command history."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple, Protocol, Self

from simswarm.play.layer_histories import LayerHistories
from simswarm.play.phase_history import PhaseHistory
from simswarm.play.shell import MemoryFiles
from simswarm.runner.options import RunOptions
from simswarm.runner.run_length import require_end_within_limit
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.grammar.moments import AfterEvent
from simswarm.scenario.loading.secret_mask import SecretMask
from simswarm.scenario.model import Event, Scenario
from simswarm.serve.daemons import ApiState, Engines
from simswarm.serve.host_ports import record_bound_ports
from simswarm.serve.session import MANUAL, TURN_SECONDS, Session, load_served_scenario
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import HOUR, SECOND, Duration, Instant
from simswarm.swarm.model.strategies import Strategy

DEFAULT_NODES = ("node1", "node2", "node3")
MAX_NODES = 20
"""The most machines that the page can show and simulate at interactive speed."""
MAX_START_TIME: Duration = 24 * HOUR
"""The longest scenario from which a session can continue; replaying it takes minutes."""
HISTORY_LIMIT = 1000
DIFFERENT_RUN_WARNING = (
    "warning: this is not the recorded run (x-digest differs): the file, its seed or simswarm's "
    "model version has changed since it was saved"
)


class ProgramCall(NamedTuple):
    """A program that a command line has run, such as `docker` or `ssh`."""

    node: str
    """The node on which it ran, or to which it connected."""
    name: str
    arguments: Sequence[str]


class FinishedCommand(NamedTuple):
    """A command line that a prompt has run."""

    number: int
    """The position among all commands of the playground, starting at 1."""
    node: str
    """The node on which the command line started."""
    line: str
    status: int
    output: str
    """The end of the command's output and errors."""
    started: Instant
    """The session time at which the command line started."""
    finished: Instant
    """The session time at which the command line ended."""
    calls: Sequence[ProgramCall]
    """The last programs that the command line ran, without the shell's own, such as `echo`."""


class ClockOwner(Protocol):
    """A lesson, which observes the playground in order to pause its clock."""

    def on_instant(self) -> None:
        """Observe the simulation; see `Session.on_instant`."""

    def on_command(self) -> None:
        """Observe the playground after a command line has ended."""

    def describe_progress(self) -> str:
        """Return the title of a session that is saved now."""


def parse_nodes(text: str) -> tuple[str, ...]:
    """Return the machines' names for a number, or for names separated by commas.

    Raises:
        ScenarioError: The number is out of range.
    """
    if not text.removeprefix("-").isdecimal():
        return tuple(name.strip() for name in text.split(","))
    if len(text) > 9 or not 1 <= int(text) <= MAX_NODES:
        raise ScenarioError(f"expected between 1 and {MAX_NODES} machines, found {text}")
    return tuple(f"node{number}" for number in range(1, int(text) + 1))


def load_start_scenario(
    file: str | None = None,
    nodes: Sequence[str] = DEFAULT_NODES,
    settings: Mapping[str, Any] | None = None,
    strategy: Strategy | None = None,
) -> Scenario:
    """Load the scenario from which a playground starts.

    Args:
        file: A scenario file or the name of a built-in scenario. The playground continues from the
            scenario's end. By default, it starts at time 0 with machines that are in no swarm.
        nodes: The names of the machines, if there is no file.
        settings: Overrides in the syntax of `--set`, such as `{"seed": 7}`.
        strategy: The placement strategy, instead of the scenario's.

    Raises:
        ScenarioError: The scenario is invalid, is too long, or has too many nodes.
    """
    defaults: dict[str, Any] = {"cluster.gossip": True, "cluster.requests": True}
    if file is None:
        defaults |= {"cluster.formed": False, "cluster.names": list(nodes), "until": "0s"}
    scenario = load_served_scenario(file, defaults | dict(settings or {}), strategy)
    count = len(scenario.cluster.machines)
    if count > MAX_NODES:
        raise ScenarioError(f"the playground runs at most {MAX_NODES} nodes, found {count:,}")
    end = scenario.until
    if end is None:
        runner = ScenarioRunner(scenario, RunOptions(digest=False))
        runner.form()
        runner.play_to_end()
        end = runner.end
    require_end_within_limit(end, MAX_START_TIME, "set an earlier `until`")
    # Expectations describe the original run; they would fail the replay of a changed session.
    return scenario.model_copy(update={"until": end, "expect": (), "sweep": None})


class Playground:
    """A simulated cluster that several prompts control. Use it as an async context manager.

    `session`, `engines`, `layers` and `phases` are replaced by `rewind` and `restart`, so don't
    keep them across commands.
    """

    def __init__(
        self, scenario: Scenario, speed: float = MANUAL, files: MemoryFiles | None = None
    ) -> None:
        """Create the machines. Entering the context replays the scenario and starts the clock.

        Args:
            scenario: A result of `load_start_scenario`.
            speed: Simulated seconds per real second. At 0, time passes only inside commands.
            files: The initial files; by default there are none. Leaving the context closes them.
        """
        self._start_time = scenario.until or 0
        self.layers = LayerHistories()
        self.engines = Engines(Session(scenario, speed, self.layers.attach))
        self.phases = PhaseHistory(self.session.runner.simulation)
        self.files = files or _create_native_files()
        self.history: deque[FinishedCommand] = deque(maxlen=HISTORY_LIMIT)
        self.replay_warnings: list[str] = []
        """The warnings about an `x-digest` of the initial scenario that its replay didn't reach."""
        self.generation = 0
        """The number of times that the session has been replaced."""
        self.replaced_at: Instant = 0
        """The session time from which the latest rewind or restart continued."""
        self.earliest_rewind: Instant = 0
        """The earliest session time to which a rewind keeps the setup of the current lesson."""
        self.has_reported_other_key = False
        """True once the user knows that passwords can't be compared with a saved session's."""
        self.replay_progress: float | None = None
        """The completed share of a rewind or restart, or None if none is running."""
        self.before_replacement: list[Callable[[], None]] = []
        """The callbacks that interrupt running commands before the session is replaced."""
        self.before_exit: list[Callable[[], None]] = []
        """The callbacks that close the prompts that are still open when the playground ends."""
        self._clock: asyncio.Task[None] | None = None
        self._owner: asyncio.Task[Any] | None = None
        self.replacing = asyncio.Lock()
        """The lock that a rewind or restart holds."""
        self.clock_owner: ClockOwner | None = None
        """The current lesson, or None in free play. Use `set_clock_owner` to change it."""
        self._last_pause: tuple[Instant, str | None] = (0, None)

    async def __aenter__(self) -> Self:
        self._owner = asyncio.current_task()
        await self._replay(self.session, self._start_time)
        runner = self.session.runner
        if runner.scenario.x_digest not in (None, self.session.world.digest):
            failures = (f"warning: {premise}" for premise in runner.results.find_unmet_premises())
            self.replay_warnings = [DIFFERENT_RUN_WARNING, *failures]
        self._release_ports()
        self._start_clock()
        return self

    async def __aexit__(self, *details: object) -> None:
        try:
            for close in self.before_exit.copy():  # Each callback removes itself.
                close()
            await self._stop_clock()
        finally:
            self.session.close()
            self.files.close()

    @property
    def session(self) -> Session:
        """The current simulation."""
        return self.engines.session

    @property
    def nodes(self) -> tuple[str, ...]:
        """The names of all machines, whether or not they are running or in a swarm."""
        return tuple(self.engines.hosts)

    def set_clock_owner(self, owner: ClockOwner | None) -> None:
        """Let a lesson observe this session and its replacements, or end that with None."""
        self.clock_owner = owner
        self.session.on_instant = None if owner is None else owner.on_instant

    def pause(self, reason: str | None) -> None:
        """Pause the clock. `reason` describes the event at which it stops."""
        self.session.set_speed(MANUAL)
        self._last_pause = (self.session.now, reason)

    @property
    def pause_reason(self) -> str | None:
        """The reason that was passed to `pause`, or None if time has passed since."""
        paused_at, reason = self._last_pause
        return reason if paused_at == self.session.now else None

    def describe_pause(self) -> str | None:
        """Return `pause_reason` with its time, or None if there is no reason."""
        if self.pause_reason is None:
            return None
        return f"paused at {self.session.now / SECOND:.4f} s: {self.pause_reason}"

    async def wait(self, span: Duration) -> None:
        """Let `span` of simulated time pass: at the current speed, or at once while paused."""
        end = self.session.now + span
        while self.session.now < end:
            # In short steps, so that a paused clock stops soon after Ctrl-C.
            await self.session.simulate_latency(min(SECOND, end - self.session.now))

    def record_command(
        self,
        node: str,
        line: str,
        status: int,
        output: str,
        started: Instant,
        *,
        calls: Sequence[ProgramCall],
    ) -> None:
        """Append a finished command line to the history."""
        number = self.history[-1].number + 1 if self.history else 1
        finished = self.session.now
        self.history.append(
            FinishedCommand(number, node, line, status, output, started, finished, calls)
        )
        if self.clock_owner is not None:
            self.clock_owner.on_command()

    async def rewind(self, to: Instant) -> None:
        """Continue from an earlier session time, and discard all later events. Files are kept."""
        async with self.replacing:
            to = min(to, self.session.now)
            scenario = _drop_later_events(
                self.session.recorder.build_scenario(self.session.now), to
            )
            # The simulation holds only placeholders for secrets and the contents of configs.
            mask = SecretMask(scenario.origin.key, self.session.runner.mask.secrets)
            state = ApiState(payloads=self.engines.state.payloads, mask=mask)
            await self._replace_session(scenario, to, state)

    async def restart(self, scenario: Scenario) -> None:
        """Discard the session, and start from a result of `load_start_scenario`. Files are kept."""
        async with self.replacing:
            await self._replace_session(scenario, scenario.until or 0, ApiState())
            self.earliest_rewind = 0

    async def _replace_session(self, scenario: Scenario, end: Instant, state: ApiState) -> None:
        """Replay a scenario up to `end`, and switch to it. A cancellation keeps the old session."""
        layers = LayerHistories()
        engines = Engines(Session(scenario, self.session.speed, layers.attach), state)
        phases = PhaseHistory(engines.session.runner.simulation)
        await self._stop_clock()
        try:
            await self._replay(engines.session, end)
            for interrupt in self.before_replacement:
                interrupt()
            engines.session.set_speed(self.session.speed if self.clock_owner is None else MANUAL)
            engines.session.on_instant = self.session.on_instant
            self._last_pause = (0, None)
            self.engines, engines = engines, self.engines
            self.layers = layers
            self.phases = phases
            self.generation += 1
            self.replaced_at = end
            self._release_ports()
        finally:
            engines.session.close()
            self._start_clock()

    def _release_ports(self) -> None:
        """Release the ports of `docker run`: a replay restores them, but not their containers."""
        for node in self.engines.state.daemons:
            record_bound_ports(self.engines, node)

    async def _replay(self, session: Session, end: Instant) -> None:
        """Run a new session up to `end`, yielding regularly so that progress can be displayed."""
        last_yield = time.monotonic()
        try:
            while session.now < end:
                self.replay_progress = session.now / end
                session.runner.advance(min(end, session.now + SECOND))
                if time.monotonic() - last_yield > TURN_SECONDS:
                    await asyncio.sleep(0.001)  # long enough for an HTTP request to be read
                    last_yield = time.monotonic()
        finally:
            self.replay_progress = None

    def _start_clock(self) -> None:
        self._clock = asyncio.create_task(self.session.run())
        self._clock.add_done_callback(self._on_clock_stopped)

    def _on_clock_stopped(self, clock: asyncio.Task[None]) -> None:
        """Leave the context if the simulation has raised; commands would wait for it forever."""
        if not clock.cancelled() and self._owner is not None:
            self._owner.cancel()

    async def _stop_clock(self) -> None:
        """Stop the clock, and raise the simulation's exception if it has failed."""
        if self._clock is not None:
            self._clock.cancel()
            await asyncio.wait([self._clock])
            with suppress(asyncio.CancelledError):
                self._clock.result()


def _create_native_files() -> MemoryFiles:
    from simswarm.play.native_shell import NativeFiles  # A browser can't import bashkit.

    return NativeFiles()


def _drop_later_events(scenario: Scenario, end: Instant) -> Scenario:
    """Remove the events that are scheduled after `end`, and the events that depend on them."""
    kept = [event for event in scenario.events if _get_start_time(event) <= end]
    while True:
        dropped = {event.id for event in scenario.events} - {event.id for event in kept} - {None}
        independent = [event for event in kept if _get_referenced_id(event) not in dropped]
        if len(independent) == len(kept):
            break
        kept = independent
    initial = scenario.events[: scenario.x_inference_limit]
    inferred = sum(event in initial for event in kept)
    return scenario.model_copy(
        update={"events": tuple(kept), "until": None, "x_inference_limit": inferred}
    )


def _get_start_time(event: Event) -> Instant:
    """Return the earliest time at which an event can fire."""
    return (event.every.start if event.every is not None else event.at) or 0


def _get_referenced_id(event: Event) -> str | None:
    """Return the id of the event that an event follows or heals."""
    if isinstance(event.trigger, AfterEvent):
        return event.trigger.id
    return None if event.heal is None else event.heal.event
