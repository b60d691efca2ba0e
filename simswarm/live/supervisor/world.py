"""A live swarm of simswarm's nodes: add, boot and crash them, and follow their traces.

    LiveWorld ──starts, kills──> node processes ──traces──> records, callbacks in `env`
      └── commands: addresses, clients' calls ──> control sockets

Invariants:
    I1. The state directory names everything before it is started; `take_down` needs nothing else.
    I2. A process that ends by itself is recorded as a crash with the reason it gave, and restarted
        unless it was stopped deliberately.
    I3. The observed time never passes a time for which a running node's trace may be incomplete
        (`following.py`); if it can't be completed, the run ends with `ObservationLostError`.

Time is advanced by `real_time.py`. Swarm formation, timelines and verdicts are implemented in
`runner/`, and `takedown.py` stops the swarm.
"""

from __future__ import annotations

import time
from collections.abc import Collection

from simswarm.files.userfiles import make_subfolder, write_file
from simswarm.live.supervisor.following import ObservationLostError, TraceFollower
from simswarm.live.supervisor.hosted_node import HostedNode
from simswarm.live.supervisor.local_node import LocalNode
from simswarm.live.supervisor.node import Ending, LiveNode
from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.live.supervisor.restarts import Restarts
from simswarm.live.supervisor.state import NodeRecord, StateFolder
from simswarm.swarm.base.effects import Reply
from simswarm.swarm.base.errors import StrategyError, Unavailable, describe_os_error
from simswarm.swarm.base.records import frame_file
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.swarm.base.trace.faults import Fate, Lose
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.node.credentials import IDENTITY_FILE
from simswarm.worlds.live.control import (
    AllowPrivileges,
    CallResponse,
    Halted,
    Links,
    Listening,
    Moved,
    ProcessConfig,
    Report,
    Start,
    Stop,
    StrategyFile,
)
from simswarm.worlds.live.faults import HEALTHY, LinkTable
from simswarm.worlds.live.guest.commands import Exited, ListPrograms, Program
from simswarm.worlds.live.node_process import DISK_FOLDER, STRATEGY_FAILED
from simswarm.worlds.live.traces import Watermark
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.network.faults import LinkFault
from simswarm.worlds.world import get_host

PROCESS_CHECK_PERIOD: Duration = 100 * MILLISECOND


class LiveWorld(RealTimeWorld):
    """All nodes of one live swarm."""

    hosts: dict[str, LiveNode]

    def __init__(self, state: StateFolder, *, level: str = "normal") -> None:
        """Connect to a swarm; `level` is the trace level of nodes that are added."""
        record = state.load()
        configs = [state.build_process_config(record, node) for node in record.nodes]
        super().__init__(state)
        self._follower = TraceFollower(
            self.hosts, self.add_entry, self._record_host_fault, self._get_connection_pause
        )
        self._restarts = Restarts()
        self._container_commands: tuple[AllowPrivileges, ...] = ()
        """Sent to every process that this supervisor starts or takes over."""
        self._level = level
        self._starting: dict[str, None] = {}
        self._next_check: Instant = 0
        for config in configs:
            self._register_node(config)

    # ── nodes ────────────────────────────────────────────────────────────────────────────────

    def host(self, name: str) -> LiveNode:
        return get_host(self.hosts, name)

    def set_strategy_file(self, file: StrategyFile | None) -> None:
        """Set the code of the placement function for the nodes that are added from now on."""
        self._update_swarm_record(strategy=file)

    def add(self, config: NodeConfig, identity: bytes = b"") -> LiveNode:
        """Add a new node that isn't booted yet.

        `identity` is the record of the identity file, for a node that has its certificates already
        (`node/credentials.py`).
        """
        node = NodeRecord(self._adapt_config(config), self._level)
        process = self.state.build_process_config(self.record, node)
        self.state.node(config.name)
        if identity:
            folder = make_subfolder(self.state.node(config.name), DISK_FOLDER, private=True)
            write_file(folder / IDENTITY_FILE, frame_file((identity,)))
        self._update_swarm_record(nodes=(*self.record.nodes, node))
        return self._register_node(process)

    def _set_config(self, config: NodeConfig) -> None:
        host = self.host(config.name)
        host.use(replace(host.process_config, node=self._adapt_config(config)))
        configs = [host.process_config for host in self.hosts.values()]
        self._update_swarm_record(
            nodes=tuple(NodeRecord(config.node, config.level) for config in configs)
        )

    def _adapt_config(self, config: NodeConfig) -> NodeConfig:
        """Return the settings for a node's process, which loads a placement function itself."""
        # The published ports of real containers need gossip.
        gossip = config.gossip or self.record.engine == "docker"
        return replace(config, gossip=gossip, strategy=replace(config.strategy, function=None))

    def _register_node(self, config: ProcessConfig) -> LiveNode:
        node: LiveNode
        if self.fleet is None:
            node = LocalNode(config, self.state, self._on_report)
        else:
            node = HostedNode(config, self.state, self._on_report, self.fleet)
        self.hosts[node.name] = node
        self.resources.callback(node.close)
        return node

    def attach(self, *, skip: bool = False) -> list[str]:
        """Take over the running processes; return the nodes that are down.

        Reads their traces from the beginning, unless `skip`.
        """
        running = self._find_running_nodes()
        for name, host in self.hosts.items():
            host.boot_number = max(host.boot_number, 1)
            if skip:
                host.skip_trace()
            if name in running:
                host.attach(self._loop, running[name])
                self._send_container_commands(host)
        return [name for name in self.hosts if name not in running]

    def load_backlog(self) -> None:
        for name, host in self.hosts.items():
            for line in host.read_backlog():
                if not isinstance(line, Watermark):
                    self.add_entry(name, line)

    def _find_running_nodes(self) -> dict[str, int]:
        """Return the nodes whose process is running, with the PID if the process is local."""
        if self.fleet is None:
            return {name: pid for pid, name in self.state.processes().items()}
        programs = self.fleet.ask_all_hosts(lambda host: ListPrograms(), list[Program])
        return {name: 0 for name, running in programs.items() if "node" in running}

    def boot(self, name: str) -> bool:
        """Start a node's process; return False if it is up already.

        Nodes whose processes are started together also boot together.
        """
        host = self.host(name)
        if host.up:
            return False
        self._restarts.cancel(name)
        self._without_power.discard(name)
        try:
            host.start(self._loop)
        except OSError as error:
            if self._recorder.origin is None:
                raise
            self._schedule_restart(host, f"could not be started: {describe_os_error(error)}")
            return True
        self._send_container_commands(host)
        if not self.is_booting(name):
            self._record_start(name)
            self._starting[name] = None
        return True

    def crash(self, name: str, lose: Lose = "nothing", *, containers: Fate = "die") -> bool:
        """Kill a node immediately; return False if it is already down.

        A host goes silent unless it loses nothing; a process without a host never does.

        Args:
            name: The node.
            lose: `disk`: delete its files, too. `unsynced` loses nothing without a host.
            containers: `run`: only the node's process ends. `stop`: dockerd does too.
        """
        host = self.host(name)
        host.should_run = False
        self._restarts.cancel(name)
        if not host.up:
            self.state.mark_stopped(name)
            return False
        self._record_crash(name, lose, containers=containers)
        host.kill(lose, containers)
        self._fail_open_calls(host, containers=containers)
        return True

    def _fail_open_calls(self, host: LiveNode, containers: str = "die") -> None:
        """Fail the open calls to a process that has ended."""
        self._starting.pop(host.name, None)
        self._start_listening_nodes()
        self._calls.on_node_lost(host.name, time.monotonic_ns() - self.now)
        if containers == "die":
            self._without_power.add(host.name)

    def shut_down(self, name: str) -> None:
        """Ask a node to stop gracefully, unless it is down."""
        host = self.host(name)
        host.should_run = False
        if host.up:
            self._stopping.add(name)
            self.state.mark_stopped(name)
        host.send(Stop())

    def is_registered(self, name: str) -> bool:
        """Report every node as registered; only the managers' node list has the real status."""
        return True

    def configure_containers(self, *, allow_privileges: bool) -> None:
        """Set whether containers may have privileged access to their host, on all nodes."""
        self._container_commands = (AllowPrivileges(allow_privileges),)
        for host in self.hosts.values():
            self._send_container_commands(host)

    def _send_container_commands(self, host: LiveNode) -> None:
        for command in self._container_commands:
            host.send(command)

    def _apply_faults(self) -> None:
        super()._apply_faults()
        for host in self.hosts.values():
            self._send_link_faults(host)

    def _send_link_faults(self, host: LiveNode) -> None:
        """Send a node the link faults to inject in its transport (only with `--engine none`)."""
        if self.fleet is None:
            host.send(Links(self._build_link_table(host.name)))

    def _build_link_table(self, source: str) -> LinkTable:
        table = []
        for target in sorted(self.hosts):
            condition = self._faults.condition(source, target)
            # The transport holds back frames, not TCP's acknowledgements, so cut both directions.
            is_stalled = condition.cut or self.is_cut(target, source)
            fault = LinkFault(loss=MILLION) if is_stalled else condition.fault
            if fault != HEALTHY:
                table.append((target, fault))
        return tuple(table)

    # ── reports of processes ─────────────────────────────────────────────────────────────────

    def _on_report(self, host: LiveNode, report: Report) -> None:
        match report:
            case Listening() if self.is_booting(host.name):
                self.env.call_at(
                    self._on_ready(host.name), self._complete_node_boot, (host, host.boot_number)
                )
            case Listening():
                if self._engine_start and self._recorder.origin is None:
                    self.expected_boot_duration = (
                        self._engine_start + time.monotonic_ns() - host.started_at
                    )
                self._start_listening_nodes()
            case Halted(reason, code) if code == STRATEGY_FAILED:
                self._failure = self._failure or StrategyError(reason)
            case CallResponse(id, frame, last):
                # After the observations that led to it.
                self.env.call_at(time.monotonic_ns(), self._calls.replied, Reply(id, frame, last))

    def _start_listening_nodes(self) -> None:
        """Boot the pending nodes once all are listening, and broadcast the new endpoints."""
        if not self._starting or not all(self.hosts[name].listening for name in self._starting):
            return
        started = self._starting
        self._starting = {}
        self._start_nodes(started)

    def _complete_node_boot(self, boot: tuple[LiveNode, int]) -> None:
        host, number = boot
        if host.up and host.boot_number == number:
            self._record_start(host.name)
            self._start_nodes((host.name,))

    def _start_nodes(self, started: Collection[str]) -> None:
        endpoints = self._list_endpoints()
        for node in self.hosts.values():
            self._send_link_faults(node)
            node.send(Start(endpoints) if node.name in started else Moved(endpoints))

    def _list_endpoints(self) -> tuple[tuple[str, tuple[str, int]], ...]:
        return tuple(
            (host.config.address, host.endpoint)
            for _, host in sorted(self.hosts.items())
            if host.endpoint is not None
        )

    # ── traces, and processes that end by themselves ─────────────────────────────────────────

    def _collect_trace_entries(self, now: Instant, due: float) -> Instant:
        self._follower.read(is_urgent=self._follower.observed_until(now) <= due <= now)
        self._check_processes()
        killed = (host.get_trace_complete_time(now) for host in self.hosts.values())
        return min((self._follower.observed_until(now), *killed))

    def _on_exited(self, name: str, exit: Exited) -> None:
        assert self.fleet is not None, "unexpected host exit report with --engine none"
        if exit.program == "engine":
            log = self.fleet.read_log(name, "engine")
            raise ObservationLostError(f"the Docker engine of {name} has exited:\n{log}")
        node = self.hosts[name]
        assert isinstance(node, HostedNode)
        node.on_exited(exit)

    def _check_processes(self) -> None:
        now = time.monotonic_ns()
        if now < self._next_check:
            return
        self._next_check = now + PROCESS_CHECK_PERIOD
        for host in self.hosts.values():
            ending = host.ended()
            if ending is not None:
                self._on_unexpected_process_exit(host, ending)
        for name in self._restarts.take_due(now):
            if self.state.is_stopped(name):
                self.hosts[name].should_run = False
            else:
                self.boot(name)

    def _on_unexpected_process_exit(self, host: LiveNode, ending: Ending) -> None:
        """Handle a node process exit that the supervisor didn't cause."""
        if self._failure is not None:  # The process may have reported it just before its exit.
            raise self._failure
        while self._follower.read_node_trace(host):
            pass
        if self._recorder.origin is None:
            raise Unavailable(f"{host.name} did not start: {ending.reason}\n{host.log_tail()}")
        self._record_crash(host.name, "nothing", reason=ending.reason)
        self._fail_open_calls(host)
        if not self.state.exists:
            raise ObservationLostError(
                f"the live swarm '{self.record.name}' was taken down or moved"
            )
        if ending.is_trace_incomplete or host.is_trace_torn:
            raise ObservationLostError(f"the trace of {host.name} ends early: {ending.reason}")
        if ending.was_stopped or self.state.is_stopped(host.name):
            host.should_run = False
        else:
            self._schedule_restart(host, f"died: {ending.reason}")

    def _schedule_restart(self, host: LiveNode, reason: str) -> None:
        """Schedule the restart of a node that is down although the scenario didn't stop it."""
        self._record_host_fault(f"{host.name} {reason}")
        host.should_run = True
        self._restarts.plan(host.name, time.monotonic_ns())

    def missing(self) -> list[str]:
        """Return the nodes that are unexpectedly down."""
        return [name for name, host in self.hosts.items() if host.should_run and not host.booted]

    def wait_booted(self) -> None:
        """Wait until every started node has finished booting.

        Raises:
            Unavailable: a node didn't start in time.
        """
        limit = time.monotonic() + max(
            (host.start_seconds for host in self.hosts.values()), default=0
        )
        while self.missing():
            self.run(time.monotonic_ns())
            missing = self.missing()
            dead = [name for name in missing if not self.hosts[name].up]
            if missing and (dead or time.monotonic() > limit):
                name = (dead or missing)[0]
                raise Unavailable(f"{name} did not start: {self.hosts[name].log_tail()}")
