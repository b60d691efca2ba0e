"""Run one live node on asyncio: perform its effects and give it inputs.

    socket, file, engine, clock, client ──> input ──> Node.step(input, now) ──> effects
                                                                                   │ performed here
        transport.send · disk.write · timers · queues.submit · replies · trace <───┘

This is the same loop as in the simulator (`sim/driver.py`), with real sockets, files and
containers.

Invariants:
    I1. One step runs at a time; effects are performed after it.
    I2. A message with `after` leaves when that write is durable; a crash drops it.
    I3. A failed write ends the node: the node is told, and then stopped whatever it answers.
    I4. After `crash` or `Halt`, no input reaches the node and no effect is performed.
    I5. A step that takes longer than `SLOW_STEP` is recorded as `live.slow_step`.

Not here: the surrounding process (`live/node_process.py`).
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple, Protocol, assert_never

from simswarm.swarm.base.effects import (
    Address,
    Call,
    CallCancelled,
    CancelEngine,
    CancelTimer,
    Channel,
    Deliver,
    Effect,
    EngineEvent,
    EngineResult,
    Field,
    Halt,
    Identity,
    Input,
    Observe,
    PeerLost,
    Post,
    Reply,
    RunEngine,
    Send,
    SetTimer,
    Shutdown,
    TimerFired,
    TimerKey,
    UseCredentials,
    Write,
    Written,
)
from simswarm.swarm.base.engine import ContainerConfig, EngineOccurrence, Outcome
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant, Now
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.pki.verify import identify
from simswarm.worlds.live.disk import LiveDisk
from simswarm.worlds.live.engine import Engine
from simswarm.worlds.live.https_client import HTTPSClient
from simswarm.worlds.live.sharedkey import Endpoint
from simswarm.worlds.live.system import Clock
from simswarm.worlds.live.timers import Timers
from simswarm.worlds.live.transport import LOOPBACK, Transport
from simswarm.worlds.sim.driver import Boot, SteppedNode
from simswarm.worlds.sim.machine.write_barrier import WriteBarrier
from simswarm.worlds.sim.network.tap import describe_frame

SLOW_STEP: Duration = 50 * MILLISECOND
INPUTS_PER_TURN = 64
"""Number of steps before sockets and timers are served again."""


class DriverSink(Protocol):
    """Receives the driver's reports: the surrounding process."""

    def record(self, at: Instant, kind: str, fields: tuple[tuple[str, Field], ...]) -> None:
        """Write a trace record; `at` is on the monotonic clock."""

    def replied(self, call: int, frame: bytes, last: bool) -> None:
        """Return an answer to a client's call."""

    def halted(self, reason: str) -> None:
        """Called when the node has stopped itself; the driver is unusable then."""


class Environment(NamedTuple):
    """The environment of a node."""

    clock: Clock
    entropy: Entropy
    engine: Engine
    folder: Path
    host: str = LOOPBACK
    port: int = 0
    key: bytes = b""
    """The secret shared by the processes of this swarm (`live/sharedkey.py`)."""
    every_message: bool = False
    """Record every message in the trace."""
    gossip_port: int = 0
    """On a host, the port for streams of gossip."""


class Driver:
    """Gives one node its inputs and performs its effects."""

    def __init__(
        self, config: NodeConfig, environment: Environment, sink: DriverSink, boot: Boot
    ) -> None:
        self.config = config
        self.node: SteppedNode | None = None
        self._environment = environment
        self._sink = sink
        self._boot = boot
        self._inbox: deque[Input] = deque()
        self._pumping = False
        self._timers = Timers(environment.clock, self._on_timer)
        self._fired: set[TimerKey] = set()
        self._barrier = WriteBarrier()
        self._calls = 0
        self._commands: dict[int, str] = {}
        """Engine commands under way, each with its owner."""
        self.dead = False
        self.on_steps: Callable[[], None] = lambda: None
        """Called after each series of steps."""
        self.disk = LiveDisk(environment.folder, self._on_written, waited=self.waited)
        entropy = environment.entropy.fork("transport")
        self.transport = Transport(
            config.address, self, entropy, environment.key, environment.gossip_port
        )
        self._https_client = HTTPSClient(self.transport.tls, self._feed)

    # ── life ─────────────────────────────────────────────────────────────────────────────────

    async def open(self) -> Endpoint:
        """Listen and connect to the engine; returns the address for peers."""
        endpoint = await self.transport.open(self._environment.host, self._environment.port)
        await self._environment.engine.open(self)
        return endpoint

    def boot(self, entropy: Entropy) -> None:
        """Boot the node from its disk."""
        assert self.node is None, "a driver boots its node once"
        contents = self.disk.load()
        now = self._environment.clock.now()
        self.node, effects = self._boot(self.config, contents, entropy, now)
        self._perform(effects, now)
        self._pump_soon()

    def shut_down(self) -> None:
        """Ask the node to stop gracefully; it ends with `Halt`."""
        self._feed(Shutdown())

    def crash(self) -> None:
        """Stop at once, as with SIGKILL: flush nothing, and tell nobody."""
        self.dead = True
        self.node = None
        self._inbox.clear()
        self._timers.clear()
        self._https_client.close()

    async def close(self) -> None:
        """Close sockets, threads and the directory."""
        self.crash()
        await self.transport.close()
        await self._environment.engine.close()
        await self.disk.close()

    # ── clients ──────────────────────────────────────────────────────────────────────────────

    def call(self, frame: bytes, identity: Identity) -> int:
        """Give the node a client's request; the sink gets the answers with the returned id."""
        self._calls += 1
        self._feed(Call(self._calls, identity, frame))
        return self._calls

    def cancel_call(self, id: int) -> None:
        """Cancel a client's call."""
        self._feed(CallCancelled(id))

    # ── inputs ───────────────────────────────────────────────────────────────────────────────

    def arrived(self, source: Address, channel: Channel, frame: bytes, chain: bytes) -> None:
        """Deliver a frame with the identity that the certificates prove."""
        self._trace_message("net.delivered", source, self.config.address, frame, "")
        identity = identify(
            source, chain, self.transport.tls.trust, self._environment.clock.now().wall
        )
        self._feed(Deliver(source, identity, frame))

    def lost(self, target: Address, channel: Channel) -> None:
        self._feed(PeerLost(target, channel))

    def dropped(self, target: Address, frame: bytes, why: str) -> None:
        """Record that a frame was lost."""
        self._trace_message("net.dropped", self.config.address, target, frame, why)

    def _trace_message(
        self, kind: str, source: Address, target: Address, frame: bytes, why: str
    ) -> None:
        if self._environment.every_message:
            message, summary = describe_frame(frame)
            route = {"source": source, "target": target, "message": message}
            self.observe(kind, **route, size=len(frame), why=why, id=None, summary=summary)

    def engine_result(self, id: int, outcome: Outcome) -> None:
        self._feed(EngineResult(id, outcome, self._commands.pop(id, "")))

    def engine_event(self, occurrence: EngineOccurrence) -> None:
        self._feed(EngineEvent(occurrence))

    def engine_acted(self, action: str, config: ContainerConfig, exit_code: int | None) -> None:
        """Record an action of the engine."""
        fields: dict[str, Field] = {"action": action, "exit_code": exit_code}
        if action == "start":
            fields |= {"healthy": False if config.is_checked else None, "listening": False}
        self.observe("engine.container", **dict(config.trace_fields), **fields)

    def engine_health(self, config: ContainerConfig, *, healthy: bool) -> None:
        """Record the result of a health check."""
        self.observe("engine.health", **dict(config.trace_fields), healthy=healthy)

    def engine_listening(self, config: ContainerConfig, *, listening: bool) -> None:
        """Record that a container of the simulated engine begins or ceases to listen."""
        self.observe("engine.listen", **dict(config.trace_fields), listening=listening)

    def wall(self, t: Instant) -> Instant:
        """Return the time of the wall clock at a time of the monotonic clock."""
        now = self._environment.clock.now()
        return now.wall - (now.mono - t)

    def observe(self, kind: str, **fields: Field) -> None:
        """Add a record to the trace."""
        if not self.dead:
            self._sink.record(self._environment.clock.now().mono, kind, tuple(fields.items()))

    def waited(self, what: str, seconds: float) -> None:
        """Record that this machine kept the node waiting."""
        self.observe("live.waited", what=what, duration=seconds)

    def _on_written(self, write: Write, error: str | None) -> None:
        self._feed(Written(write.token, error, write.owner))

    # ── the loop ─────────────────────────────────────────────────────────────────────────────

    def _feed(self, input: Input) -> None:
        if self.dead:
            return
        self._inbox.append(input)
        self._pump_soon()

    def _pump_soon(self) -> None:
        if not self._pumping and self.node is not None and self._inbox:
            self._pumping = True
            asyncio.get_running_loop().call_soon(self._pump)

    def _pump(self) -> None:
        for _ in range(INPUTS_PER_TURN):
            if not self._inbox or self.node is None:
                break
            input = self._inbox.popleft()
            if isinstance(input, TimerFired):
                if input.key not in self._fired:
                    continue  # It was cancelled or set again while it waited here.
                self._fired.discard(input.key)
            elif isinstance(input, Written):
                for effect in self._barrier.release(input.token, failed=input.error is not None):
                    self._send(effect)
            self._step(self.node, input)
        self._pumping = False
        self.on_steps()
        self._pump_soon()

    def _step(self, node: SteppedNode, input: Input) -> None:
        now = self._environment.clock.now()
        effects = node.step(input, now)
        took = self._environment.clock.now().mono - now.mono
        self._perform(effects, now)
        if took > SLOW_STEP:
            name = type(input).__name__
            self.observe("live.slow_step", input=name, duration=took / SECOND)
        if isinstance(input, Written) and input.error is not None and not self.dead:
            self._halt(f"write failed: {input.error}")

    def _perform(self, effects: list[Effect], now: Now) -> None:
        """Perform a step's effects in order, but a `Halt` among them last."""
        reason: str | None = None
        for effect in effects:
            match effect:
                case Send() | Reply():
                    if not self._barrier.holds(effect):
                        self._send(effect)
                case SetTimer(key, at):
                    self._fired.discard(key)
                    self._timers.set(key, at)
                case CancelTimer(key):
                    self._fired.discard(key)
                    self._timers.cancel(key)
                case Write(token=token):
                    self._barrier.writing(token)
                    self.disk.write(effect)
                case Observe(kind, fields):
                    self._sink.record(now.mono, kind, fields)
                case RunEngine(id, command, owner):
                    self._commands[id] = owner
                    self._environment.engine.submit(id, command)
                case CancelEngine(id):
                    self._cancel_engine(id)
                case Post():
                    self._https_client.post(effect)
                case UseCredentials(chain, key, trust):
                    self.transport.use_certificate(chain, key, trust)
                case Halt(text):
                    reason = reason or text
                case _:
                    assert_never(effect)
        if reason is not None:
            self._halt(reason)

    def _halt(self, reason: str) -> None:
        self.crash()
        self._sink.halted(reason)

    # ── effects ──────────────────────────────────────────────────────────────────────────────

    def _send(self, effect: Send | Reply) -> None:
        if isinstance(effect, Reply):
            self._sink.replied(effect.call, effect.frame, effect.last)
            return
        self._trace_message("net.sent", self.config.address, effect.target, effect.frame, "")
        if effect.channel is Channel.DATAGRAM:
            self.transport.send_datagram(effect.target, effect.frame)
        else:
            self.transport.send(effect.target, effect.frame, effect.channel)

    def _on_timer(self, key: TimerKey) -> None:
        self._fired.add(key)
        self._feed(TimerFired(key))

    def _cancel_engine(self, id: int) -> None:
        """Cancel a command, and remove its result from the inbox if it is there already."""
        self._commands.pop(id, None)
        self._environment.engine.cancel(id)
        for input in self._inbox:
            if isinstance(input, EngineResult) and input.id == id:
                self._inbox.remove(input)
                break
