"""A live swarm with the simulator's interface: boot, crash, pause, partition, call, run.

    LiveWorld ──Popen, signals──> node processes ──trace files──> records, callbacks in `env`
      └── orders: addresses, link faults, clients' calls ──> control sockets

`run(until)` lets real time pass, and handles callbacks and the nodes' trace entries in the order of
their times (CLOCK_MONOTONIC). The observed time, `now`, is `LAG` behind the machine's clock,
because entries arrive late. An entry that arrives even later is placed where it arrives. The other
methods act at once and return; their consequences (a boot, killed containers) appear in the trace.

Invariants:
    I1. The state folder names everything before it is started; `take_down` needs nothing else.
    I2. A crash ends the process before its containers, so the node doesn't see them exit.
    I3. A process that ends by itself is recorded as a crash with the reason it gave, and restarted
        unless somebody has stopped it.
    I4. The observed time never passes a time for which a running node's trace may be incomplete
        (`following.py`); if it can't be completed, the run ends with `Unobserved`.

Not here: the start of a swarm, timelines and verdicts (`runner/`), stopping everything
(`takedown.py`).
"""

from __future__ import annotations

import asyncio
import contextlib
import shutil
import time
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future
from typing import Any, TypeVar

from simswarm.swarm.base.effects import Field, Reply
from simswarm.swarm.base.errors import SimswarmError, Unavailable, Unsupported, describe_os_error
from simswarm.swarm.base.records import frame_file
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.node.credentials import IDENTITY_FILE
from simswarm.swarm.store import Change
from simswarm.userfiles import make_subfolder, write_file
from simswarm.worlds.live.control import (
    AllowPrivileges,
    Answer,
    Links,
    Listening,
    Moved,
    ProcessConfig,
    Report,
    Start,
    Stop,
    UseImages,
)
from simswarm.worlds.live.faults import HEALTHY, LinkTable
from simswarm.worlds.live.node_process import DISK_FOLDER
from simswarm.worlds.live.supervisor.following import STALL, TraceFollower, Unobserved
from simswarm.worlds.live.supervisor.host import CONNECT_SECONDS, Ending, LiveHost
from simswarm.worlds.live.supervisor.notes import RepeatedNotes
from simswarm.worlds.live.supervisor.restarts import Restarts
from simswarm.worlds.live.supervisor.state import NodeRecord, StateFolder
from simswarm.worlds.live.supervisor.takedown import kill_containers, kill_task
from simswarm.worlds.live.traces import Applied, Entry, Observed, Seen
from simswarm.worlds.live.watch import RaftSeen
from simswarm.worlds.sim.base_world import BaseWorld
from simswarm.worlds.sim.calls import Calls
from simswarm.worlds.sim.digest import Digest
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.machine.containers import KILLED
from simswarm.worlds.sim.network.faults import LinkFault, NetworkFaults
from simswarm.worlds.sim.network.topology import PhysicalNetwork
from simswarm.worlds.sim.recorder import Recorder, RecordSink

T = TypeVar("T")
LAG: Duration = 30 * MILLISECOND
"""Longer than a step and the writing of its records take, unless `live.slow_step` is recorded."""
TURN_SECONDS = 0.005
"""Interval for reading traces and running due callbacks."""
READ_PERIOD: Duration = 10 * MILLISECOND
PROCESS_CHECK_PERIOD: Duration = 100 * MILLISECOND


class LiveWorld(BaseWorld[LiveHost]):
    """All nodes of one live swarm."""

    def __init__(self, state: StateFolder, *, level: str = "normal") -> None:
        """Connect to a swarm; `level` is the trace level of nodes that are added."""
        self.state = state
        self.record = state.load()
        state.refuse_special_files()
        configs = [state.process_config(self.record, node) for node in self.record.nodes]
        # The trace of a swarm that is up already is read from its beginning.
        env = SimEnvironment(0 if self.record.origin else time.monotonic_ns() - LAG)
        self.observers: list[RecordSink] = []
        """The observers of the trace; append to this list before the first boot."""
        recorder = Recorder(env, "full", self.observers)
        faults = NetworkFaults(self._send_links)
        super().__init__(env, recorder, faults, Calls(env), Digest(hashes=False))
        self.on_applied: Callable[[str, tuple[Change, ...], int], None] = lambda *entry: None
        """Called with a manager's name and the changes and index of an entry that it applied."""
        self.on_raft: Callable[[str, RaftSeen], None] = lambda *seen: None
        """Called with a manager's name and an activity of its Raft."""
        self.on_host_fault: Callable[[Instant, str], None] = lambda at, text: None
        """Called with the time and description of each fault that this machine has caused."""
        self.last_host_fault = ""
        """The last fault that this machine has caused."""
        self.host_faults = RepeatedNotes()
        """All faults that this machine has caused since the swarm was up."""
        self._following = TraceFollower(self.hosts, self.add_entry, self._record_host_fault)
        self._restarts = Restarts()
        self.resources = contextlib.ExitStack()
        """Closed with this world."""
        self._last_turn = 0
        self._container_orders: tuple[UseImages | AllowPrivileges, ...] = ()
        """Sent to every process that this supervisor starts or takes over."""
        self._level = level
        self._loop = asyncio.new_event_loop()
        self._loop.set_exception_handler(self._on_bug)
        self._failure: BaseException | None = None
        self._starting: dict[str, None] = {}
        self._next_check: Instant = 0
        for config in configs:
            self._adopt(config)

    # ── nodes ────────────────────────────────────────────────────────────────────────────────

    def add(self, config: NodeConfig, identity: bytes = b"") -> LiveHost:
        """Add a new node that isn't booted yet.

        `identity` is the record of the identity file, for a node that has its certificates already
        (`node/credentials.py`).
        """
        node = NodeRecord(self._with_gossip(config), self._level)
        process = self.state.process_config(self.record, node)
        self.state.node(config.name)
        if identity:
            folder = make_subfolder(self.state.node(config.name), DISK_FOLDER, private=True)
            write_file(folder / IDENTITY_FILE, frame_file((identity,)))
        self._save(nodes=(*self.record.nodes, node))
        return self._adopt(process)

    def _use(self, config: NodeConfig) -> None:
        host = self.host(config.name)
        host.use(replace(host.process_config, node=self._with_gossip(config)))
        configs = [host.process_config for host in self.hosts.values()]
        self._save(nodes=tuple(NodeRecord(config.node, config.level) for config in configs))

    def _with_gossip(self, config: NodeConfig) -> NodeConfig:
        """Turn gossip on if containers are real, because published ports need it."""
        return replace(config, gossip=config.gossip or self.record.engine == "docker")

    def _save(self, **changes: Any) -> None:
        self.record = replace(self.record, **changes)
        self.state.save(self.record)

    def _adopt(self, config: ProcessConfig) -> LiveHost:
        host = LiveHost(config, self.state, self._on_report)
        self.hosts[host.name] = host
        return host

    def supervise(self, timeout: float = 0.0) -> None:
        """Take the swarm's lock until `close`: only its holder starts and ends processes.

        Raises:
            FailedPrecondition: another supervisor still holds it after `timeout` seconds.
        """
        self.resources.enter_context(self.state.supervised(timeout))

    def attach(self, *, skip: bool = False) -> list[str]:
        """Take over the running processes; returns the nodes that are down.

        Reads their traces from the beginning, unless `skip`.
        """
        running = {name: pid for pid, name in self.state.processes().items()}
        for name, host in self.hosts.items():
            host.boot_number = max(host.boot_number, 1)
            if skip:
                host.trace.skip()
            if name in running:
                host.attach(self._loop, running[name])
                self._send_container_orders(host)
        return [name for name in self.hosts if name not in running]

    def boot(self, name: str) -> bool:
        """Start a node's process; False if it is up already.

        Nodes whose processes are started together also boot together.
        """
        host = self.host(name)
        if host.up:
            return False
        self._restarts.cancel(name)
        try:
            host.start(self._loop)
        except OSError as error:
            if self._recorder.origin is None:
                raise
            self._schedule_restart(host, f"could not be started: {describe_os_error(error)}")
            return True
        kind = "process.restart" if host.boot_number > 1 else "process.boot"
        self._fault(name, kind, boot=host.boot_number)
        self._send_container_orders(host)
        self._starting[name] = None
        return True

    def crash(
        self,
        name: str,
        lose: str = "nothing",
        *,
        silent: bool | None = None,
        containers: str = "die",
    ) -> bool:
        """Send SIGKILL to the process, then kill its containers. False: it is down already.

        Args:
            name: The node.
            lose: `disk`: delete its files, too. Unsynced writes survive the death of a process, so
                `unsynced` loses nothing here.
            silent: Ignored: this machine's kernel always closes a killed process's connections.
            containers: `run`: leave them alone.
        """
        host = self.host(name)
        host.should_run = False
        self._restarts.cancel(name)
        if not host.up:
            self.state.mark_stopped(name)
            return False
        more = {} if containers == "die" else {"containers": containers}
        self._fault(name, "process.crash", lose=lose, reason="", **more)
        host.kill()
        self._ended(host, containers=containers)
        if lose == "disk":
            shutil.rmtree(self.state.disk_folder(name), ignore_errors=True)
        return True

    def _ended(self, host: LiveHost, containers: str = "die") -> None:
        """Fail the open calls to an ended process; kill its containers unless they may run on."""
        self._calls.node_lost(host.name, time.monotonic_ns() - self.now)
        if self.record.engine == "docker" and containers == "die":
            self._loop.create_task(self._kill_containers(host.name))

    def shut_down(self, name: str) -> bool:
        """Ask a node to stop gracefully. False: it is down."""
        host = self.host(name)
        host.should_run = False
        host.send(Stop())
        return host.up

    def exit_container(self, node: str, task: str, code: int) -> bool:
        """Kill a task's container.

        Raises:
            Unsupported: an exit code other than 137 is requested.
        """
        if code != KILLED or self.record.engine != "docker":
            raise Unsupported(f"a real container can only exit with code {KILLED}")
        self._loop.run_in_executor(None, kill_task, self.record.label, task)
        return True

    def make_unhealthy(self, node: str, task: str) -> None:
        """Raise `Unsupported`: a real container's health is up to its program."""
        raise Unsupported("a real container can't be told to fail its health check")

    def set_image(self, name: str, behaviour: object) -> None:
        """Do nothing: the behaviour of real images can't be changed."""

    def use_profile(self, profile: object) -> None:
        """Do nothing: the network is this machine's."""

    def configure_containers(self, images: Mapping[str, str], *, allow_privileges: bool) -> None:
        """Tell all nodes which real images replace those in services' specs, and whether
        containers may have power over the host."""
        replacements = UseImages(tuple(sorted(images.items())))
        self._container_orders = (replacements, AllowPrivileges(allow_privileges))
        for host in self.hosts.values():
            self._send_container_orders(host)

    def _send_container_orders(self, host: LiveHost) -> None:
        for order in self._container_orders:
            host.send(order)

    async def _kill_containers(self, name: str) -> None:
        work = self._loop.run_in_executor(None, kill_containers, self.record.label, name)
        for config in await work:
            fields = dict(config.trace_fields)
            self.observe(name, "engine.container", **fields, action="die", exit_code=KILLED)

    def _send_links(self) -> None:
        for host in self.hosts.values():
            host.send(Links(self._table(host.name)))

    def _table(self, source: str) -> LinkTable:
        table = []
        for target in sorted(self.hosts):
            condition = self._faults.condition(source, target)
            fault = LinkFault(loss=MILLION) if condition.cut else condition.fault
            if fault != HEALTHY:
                table.append((target, fault))
        return tuple(table)

    def undo_faults(self) -> None:
        """End all link faults and pauses."""
        if any(self._table(name) for name in self.hosts):
            self.use_topology(PhysicalNetwork())
            self.heal()
        for name in self.hosts:
            self.resume(name)
        # Give the orders time to leave.
        self._loop.run_until_complete(asyncio.sleep(READ_PERIOD / SECOND))

    # ── reports of processes ─────────────────────────────────────────────────────────────────

    def _on_report(self, host: LiveHost, report: Report) -> None:
        match report:
            case Listening():
                self._on_listening(host)
            case Answer(id, frame, last):
                # After the observations that led to it.
                self.env.call_at(time.monotonic_ns(), self._calls.replied, Reply(id, frame, last))

    def _on_listening(self, host: LiveHost) -> None:
        """Boot nodes that were started together once all of them listen; tell the others."""
        if host.name in self._starting:
            if any(not self.hosts[name].listening for name in self._starting):
                return
            started, self._starting = self._starting, {}
            endpoints = self._endpoints()
            for other in self.hosts.values():
                other.send(Links(self._table(other.name)))
                other.send(Start(endpoints) if other.name in started else Moved(endpoints))

    def _endpoints(self) -> tuple[tuple[str, tuple[str, int]], ...]:
        return tuple(
            (host.config.address, host.endpoint)
            for _, host in sorted(self.hosts.items())
            if host.endpoint is not None
        )

    # ── time ─────────────────────────────────────────────────────────────────────────────────

    @property
    def wall_origin(self) -> Instant:
        """The time of the machine's wall clock at t = 0, in nanoseconds since 1970."""
        return time.time_ns() - (time.monotonic_ns() - self.origin)

    def mark_origin(self) -> None:
        """Set the current observed time as t = 0, because the swarm is up."""
        super().mark_origin()
        if not self.record.origin:
            self._save(origin=self.now)

    def use_origin(self) -> None:
        """Use the time when the swarm was first up as t = 0, for an observer."""
        self._recorder.origin = self.record.origin or self.now

    def observe(self, node: str, kind: str, **fields: Field) -> None:
        """Add a record with the machine's time to the trace."""
        self.add_entry(node, Observed(time.monotonic_ns(), kind, tuple(fields.items())))

    def add_entry(self, node: str, entry: Entry) -> None:
        """Handle an entry of a node's trace at its time."""
        self.env.call_at(max(entry.at, self.now), self._take, (node, entry))

    def _take(self, delivery: tuple[str, Entry]) -> None:
        node, entry = delivery
        match entry:
            case Applied(index=index, changes=changes):
                self.on_applied(node, changes, index)
            case Seen(seen=seen):
                self.on_raft(node, seen)
            case Observed(kind=kind, fields=fields):
                self._recorder.record(node, kind, fields)

    def when_done(self, work: Future[T], on_result: Callable[[T], object]) -> None:
        """Pass on the result of another thread, at the observed time at which it ended."""

        def deliver(done: Future[T]) -> None:
            try:
                on_result(done.result())
            except Unavailable as error:
                self._record_host_fault(error.message)

        def schedule(done: Future[T]) -> None:
            self.env.call_at(time.monotonic_ns(), deliver, done)

        work.add_done_callback(lambda done: self._loop.call_soon_threadsafe(schedule, done))

    def run(self, until: Instant) -> None:
        """Let time pass until the observed time is `until`."""
        self._loop.run_until_complete(self._until(until))

    async def _until(self, until: Instant) -> None:
        while self.env.now < until:
            try:
                self._turn(until)
            except OSError as error:
                raise Unobserved(f"simswarm itself failed: {describe_os_error(error)}") from error
            if self._failure is not None:
                raise self._failure
            await asyncio.sleep(TURN_SECONDS)

    def _turn(self, until: Instant) -> None:
        """Run everything that is due before the time for which all traces are complete."""
        now = time.monotonic_ns()
        if 0 < self._last_turn < now - STALL and any(host.up for host in self.hosts.values()):
            lasted = (now - self._last_turn) / SECOND
            self._record_host_fault(f"simswarm itself was stalled for {lasted:.1f} s")
        self._last_turn = now
        self._following.read()
        self._check_processes()
        horizon = min(self._following.observed_until(now - LAG), until)
        if horizon > self.now:
            self.env.run(until=horizon)

    def _check_processes(self) -> None:
        now = time.monotonic_ns()
        if now < self._next_check:
            return
        self._next_check = now + PROCESS_CHECK_PERIOD
        for host in self.hosts.values():
            ending = host.ended()
            if ending is not None:
                self._on_ended(host, ending)
        for name in self._restarts.take_due(now):
            if self.state.is_stopped(name):
                self.hosts[name].should_run = False
            else:
                self.boot(name)

    def _on_ended(self, host: LiveHost, ending: Ending) -> None:
        """Handle the end of a process that this supervisor didn't end."""
        while self._following.read_one(host):
            pass
        if self._recorder.origin is None:
            raise Unavailable(f"{host.name} did not start: {ending.reason}\n{host.log_tail()}")
        self._fault(host.name, "process.crash", lose="nothing", reason=ending.reason)
        self._ended(host)
        if not self.state.exists:
            raise Unobserved(f"the live swarm '{self.record.name}' was taken down or moved")
        if ending.is_trace_incomplete or host.trace.is_torn:
            raise Unobserved(f"the trace of {host.name} ends early: {ending.reason}")
        if ending.was_stopped or self.state.is_stopped(host.name):
            host.should_run = False
        else:
            self._schedule_restart(host, f"died: {ending.reason}")

    def _schedule_restart(self, host: LiveHost, why: str) -> None:
        """Schedule the restart of a node that is down although the scenario didn't stop it."""
        self._record_host_fault(f"{host.name} {why}")
        host.should_run = True
        self._restarts.plan(host.name, time.monotonic_ns())

    def _record_host_fault(self, text: str) -> None:
        """Record a fault that this machine has caused."""
        self.last_host_fault = text
        if self._recorder.origin is not None:
            at = time.monotonic_ns() - self.origin
            if self.host_faults.add(text, at):
                self.observe("", "live.host_fault", text=text)
            self.on_host_fault(at, text)

    def missing(self) -> list[str]:
        """Return the nodes that should run but don't."""
        return [name for name, host in self.hosts.items() if host.should_run and not host.booted]

    def wait_booted(self) -> None:
        """Let time pass until every started process runs its node.

        Raises:
            Unavailable: a node didn't start in time.
        """
        limit = time.monotonic() + CONNECT_SECONDS
        while self.missing():
            self.run(time.monotonic_ns())
            missing = self.missing()
            dead = [name for name in missing if not self.hosts[name].up]
            if missing and (dead or time.monotonic() > limit):
                name = (dead or missing)[0]
                raise Unavailable(f"{name} did not start: {self.hosts[name].log_tail()}")

    def _on_bug(self, _: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        failure = error or SimswarmError(str(context.get("message")))
        self._failure = self._failure or failure

    def close(self) -> None:
        """Disconnect from the swarm; its processes keep running."""
        self.resources.close()
        for host in self.hosts.values():
            host.close()
        self._loop.run_until_complete(_cancelled(asyncio.all_tasks(self._loop)))
        self._loop.run_until_complete(self._loop.shutdown_default_executor())
        self._loop.close()


async def _cancelled(tasks: Iterable[asyncio.Task[Any]]) -> None:
    """Cancel tasks and wait for their end."""
    waiting = [task for task in tasks if task is not asyncio.current_task()]
    for task in waiting:
        task.cancel()
    await asyncio.gather(*waiting, return_exceptions=True)
