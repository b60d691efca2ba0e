"""Run one live node on asyncio: deliver its inputs and execute its effects.

    socket, file, engine, clock, client ──> input ──> Node.step(input, now) ──> effects
                                                                                   │ performed here
        transport.send · disk.write · timers · queues.submit · replies · trace <───┘

This is the same loop as in the simulator (`sim/driver.py`), with real sockets, files and
containers.

Invariants:
    I1. One step runs at a time; effects are performed after it.
    I2. A message with `after` is sent once that write is durable; a crash drops it.
    I3. A failed write is fatal: the node is notified, and then stopped regardless of its response.
    I4. After `crash` or `Halt`, no input reaches the node and no effect is performed.
    I5. A step that takes longer than `SLOW_STEP` is recorded as `live.slow_step`.

The enclosing process is implemented in `node_process.py`.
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
from simswarm.swarm.base.engine import ContainerConfig, ContainerEventPayload, EngineOutcome
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant, Now
from simswarm.swarm.base.trace.containers import (
    ContainerAction,
    HealthChanged,
    ListeningChanged,
)
from simswarm.swarm.base.trace.live import ResourceAwaited, StepWasSlow
from simswarm.swarm.base.trace.messages import FrameDelivered, FrameDropped, FrameRecord, FrameSent
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.pki.verify import identify
from simswarm.worlds.live.disk import LiveDisk
from simswarm.worlds.live.engine import Engine
from simswarm.worlds.live.https_client import HTTPSClient
from simswarm.worlds.live.sharedkey import Endpoint
from simswarm.worlds.live.system import Clock
from simswarm.worlds.live.timers import Timers
from simswarm.worlds.live.traces import build_container_record
from simswarm.worlds.live.transport import LOOPBACK, Transport
from simswarm.worlds.sim.driver import Boot, SteppedNode
from simswarm.worlds.sim.machine.write_barrier import WriteBarrier
from simswarm.worlds.sim.network.tap import describe_frame

SLOW_STEP: Duration = 50 * MILLISECOND
INPUTS_PER_TURN = 64
"""Number of steps before sockets and timers are served again."""


class DriverSink(Protocol):
    """Callbacks through which the driver reports to the enclosing node process."""

    def record(self, at: Instant, record: TraceRecord) -> None:
        """Write a trace record; `at` is on the monotonic clock."""

    def on_reply(self, call: int, frame: bytes, last: bool) -> None:
        """Deliver a response to a client's call."""

    def on_halted(self, reason: str) -> None:
        """Handle a node that has stopped itself; its driver cannot be used afterwards."""


class Environment(NamedTuple):
    """The clock, RNG, container engine, directory and network settings of a live node."""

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
    """The TCP port for gossip if the node runs in a host container; otherwise 0."""


class Driver:
    """Delivers inputs to one node and executes its effects."""

    def __init__(
        self, config: NodeConfig, environment: Environment, sink: DriverSink, boot: Boot
    ) -> None:
        self.config = config
        self.node: SteppedNode | None = None
        self._environment = environment
        self._sink = sink
        self._boot = boot
        self._inbox: deque[Input] = deque()
        self._is_processing_inbox = False
        self._timers = Timers(environment.clock, self._on_timer)
        self._fired: set[TimerKey] = set()
        self._barrier = WriteBarrier()
        self._calls = 0
        self._commands: dict[int, str] = {}
        """The owner of each engine command in progress, keyed by command ID."""
        self.dead = False
        self.on_node_stepped: Callable[[], None] = lambda: None
        """A callback that is invoked after each batch of steps."""
        self.disk = LiveDisk(
            environment.folder, self._on_disk_write_completed, on_wait=self.record_resource_wait
        )
        entropy = environment.entropy.fork("transport")
        self.transport = Transport(
            config.address, self, entropy, environment.key, environment.gossip_port
        )
        self._https_client = HTTPSClient(self.transport.tls, self._enqueue_input)

    # ── lifecycle ────────────────────────────────────────────────────────────────────────────

    async def open(self) -> Endpoint:
        """Start listening, connect to the engine, and return the address that peers use."""
        endpoint = await self.transport.open(self._environment.host, self._environment.port)
        await self._environment.engine.open(self)
        return endpoint

    def boot(self, entropy: Entropy) -> None:
        """Boot the node from its disk."""
        assert self.node is None, "the node has already been booted"
        contents = self.disk.load()
        now = self._environment.clock.now()
        self.node, effects = self._boot(self.config, contents, entropy, now)
        self._perform_effects(effects, now)
        self._schedule_inbox_processing()

    def shut_down(self) -> None:
        """Ask the node to stop gracefully; the node emits a `Halt` effect when it has finished."""
        self._enqueue_input(Shutdown())

    def crash(self) -> None:
        """Stop immediately, as with SIGKILL, without flushing data or notifying peers."""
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
        """Submit a client's request; return the call ID under which the sink receives responses."""
        self._calls += 1
        self._enqueue_input(Call(self._calls, identity, frame))
        return self._calls

    def cancel_call(self, id: int) -> None:
        """Cancel a client's call."""
        self._enqueue_input(CallCancelled(id))

    # ── inputs ───────────────────────────────────────────────────────────────────────────────

    def on_frame_received(
        self, source: Address, channel: Channel, frame: bytes, chain: bytes
    ) -> None:
        """Deliver a frame to the node, with the sender's identity derived from its certificates."""
        self._trace_message(FrameDelivered, source, self.config.address, frame, "")
        identity = identify(
            source, chain, self.transport.tls.trust, self._environment.clock.now().wall
        )
        self._enqueue_input(Deliver(source, identity, frame))

    def on_stream_lost(self, target: Address, channel: Channel) -> None:
        self._enqueue_input(PeerLost(target, channel))

    def on_frame_dropped(self, target: Address, frame: bytes, reason: str) -> None:
        """Record in the trace that an outgoing frame was dropped."""
        self._trace_message(FrameDropped, self.config.address, target, frame, reason)

    def _trace_message(
        self, kind: type[FrameRecord], source: Address, target: Address, frame: bytes, reason: str
    ) -> None:
        if self._environment.every_message:
            message, summary = describe_frame(frame)
            record = kind(
                source=source,
                target=target,
                message=message,
                size=len(frame),
                why=reason,
                id=None,
                summary=summary,
            )
            self.observe(record)

    def on_engine_result(self, id: int, outcome: EngineOutcome) -> None:
        """Deliver the outcome of a container engine command to the node."""
        self._enqueue_input(EngineResult(id, outcome, self._commands.pop(id, "")))

    def on_engine_event(self, occurrence: ContainerEventPayload) -> None:
        self._enqueue_input(EngineEvent(occurrence))

    def record_engine_action(
        self, action: ContainerAction, config: ContainerConfig, exit_code: int | None
    ) -> None:
        """Record a container lifecycle action, such as a start or an exit, in the trace."""
        self.observe(build_container_record(action, config, exit_code))

    def record_health_result(self, config: ContainerConfig, *, healthy: bool) -> None:
        """Record the result of a health check."""
        self.observe(HealthChanged(**config.trace_fields, healthy=healthy))

    def record_listening_state(self, config: ContainerConfig, *, listening: bool) -> None:
        """Record that a container of the simulated engine starts or stops listening."""
        self.observe(ListeningChanged(**config.trace_fields, listening=listening))

    def wall(self, t: Instant) -> Instant:
        """Convert a monotonic timestamp to wall-clock time."""
        now = self._environment.clock.now()
        return now.wall - (now.mono - t)

    def observe(self, record: TraceRecord) -> None:
        """Add a record to the trace."""
        if not self.dead:
            self._sink.record(self._environment.clock.now().mono, record)

    def record_resource_wait(self, resource: str, seconds: float) -> None:
        """Record that the node had to wait for a system resource, such as the disk."""
        self.observe(ResourceAwaited(what=resource, duration=seconds))

    def _on_disk_write_completed(self, write: Write, error: str | None) -> None:
        self._enqueue_input(Written(write.token, error, write.owner))

    # ── the loop ─────────────────────────────────────────────────────────────────────────────

    def _enqueue_input(self, input: Input) -> None:
        if self.dead:
            return
        self._inbox.append(input)
        self._schedule_inbox_processing()

    def _schedule_inbox_processing(self) -> None:
        if not self._is_processing_inbox and self.node is not None and self._inbox:
            self._is_processing_inbox = True
            asyncio.get_running_loop().call_soon(self._process_inbox)

    def _process_inbox(self) -> None:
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
                    self._send_frame_or_reply(effect)
            self._step_node(self.node, input)
        self._is_processing_inbox = False
        self.on_node_stepped()
        self._schedule_inbox_processing()

    def _step_node(self, node: SteppedNode, input: Input) -> None:
        now = self._environment.clock.now()
        effects = node.step(input, now)
        took = self._environment.clock.now().mono - now.mono
        self._perform_effects(effects, now)
        if took > SLOW_STEP:
            name = type(input).__name__
            self.observe(StepWasSlow(input=name, duration=took / SECOND))
        if isinstance(input, Written) and input.error is not None and not self.dead:
            self._halt_node(f"write failed: {input.error}")

    def _perform_effects(self, effects: list[Effect], now: Now) -> None:
        """Execute a step's effects in order, except that `Halt` is deferred to the end."""
        reason: str | None = None
        for effect in effects:
            match effect:
                case Send() | Reply():
                    if not self._barrier.hold_if_blocked(effect):
                        self._send_frame_or_reply(effect)
                case SetTimer(key, at):
                    self._fired.discard(key)
                    self._timers.set(key, at)
                case CancelTimer(key):
                    self._fired.discard(key)
                    self._timers.cancel(key)
                case Write(token=token):
                    self._barrier.on_write_started(token)
                    self.disk.write(effect)
                case Observe(record):
                    self._sink.record(now.mono, record)
                case RunEngine(id, command, owner):
                    self._commands[id] = owner
                    self._environment.engine.submit(id, command)
                case CancelEngine(id):
                    self._cancel_engine_command(id)
                case Post():
                    self._https_client.post(effect)
                case UseCredentials(chain, key, trust):
                    self.transport.use_certificate(chain, key, trust)
                case Halt(text):
                    reason = reason or text
                case _:
                    assert_never(effect)
        if reason is not None:
            self._halt_node(reason)

    def _halt_node(self, reason: str) -> None:
        self.crash()
        self._sink.on_halted(reason)

    # ── effects ──────────────────────────────────────────────────────────────────────────────

    def _send_frame_or_reply(self, effect: Send | Reply) -> None:
        if isinstance(effect, Reply):
            self._sink.on_reply(effect.call, effect.frame, effect.last)
            return
        self._trace_message(FrameSent, self.config.address, effect.target, effect.frame, "")
        if effect.channel is Channel.DATAGRAM:
            self.transport.send_datagram(effect.target, effect.frame)
        else:
            self.transport.send(effect.target, effect.frame, effect.channel)

    def _on_timer(self, key: TimerKey) -> None:
        self._fired.add(key)
        self._enqueue_input(TimerFired(key))

    def _cancel_engine_command(self, id: int) -> None:
        """Cancel an engine command, and discard its result if that is already in the inbox."""
        self._commands.pop(id, None)
        self._environment.engine.cancel(id)
        for input in self._inbox:
            if isinstance(input, EngineResult) and input.id == id:
                self._inbox.remove(input)
                break
