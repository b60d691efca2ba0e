"""The interface through which the runner drives a simulated or a live swarm.

    World ──┬── SimulatedWorld (`sim/world.py`)
            └── RealTimeWorld (`simswarm/live/`) ──┬── LiveWorld: simswarm's nodes
                                                   └── DockerWorld: Docker's own swarm

`World` declares what every world can do, and implements what they share: the trace, client calls
and the state of network faults. A subclass advances time, starts and stops the nodes, and applies
the faults. What only a simulation can do is reached through `as_simulated` (`sim/world.py`).
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import combinations, product
from typing import NamedTuple, TypeVar

from simswarm.swarm.base.errors import InvalidSpec, NotFound
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace import faults
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.node.contacts import with_managers
from simswarm.worlds.sim.calls import Calls, Machine, OnReply
from simswarm.worlds.sim.digest import Checkpoint, Digest
from simswarm.worlds.sim.distributions import MILLION, format_distribution
from simswarm.worlds.sim.driver import Observer
from simswarm.worlds.sim.fault_log import FaultLog
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.machine.images import ImageBehaviour, Images
from simswarm.worlds.sim.machine.registry import Registry
from simswarm.worlds.sim.network.faults import (
    LINK_KINDS,
    Condition,
    FaultID,
    LinkFault,
    NetworkFaults,
)
from simswarm.worlds.sim.network.kinds import get_message_tags
from simswarm.worlds.sim.network.profiles import Profile
from simswarm.worlds.sim.network.topology import PhysicalNetwork
from simswarm.worlds.sim.recorder import Recorder

AnyMachine = TypeVar("AnyMachine", bound=Machine)


class _NetworkFault(NamedTuple):
    kind: type[faults.NetworkPartitioned | faults.LinkChanged]
    """The kind of the record that describes the fault."""
    sides: Sequence[Sequence[str]]
    """The groups of nodes or switches between which the fault was injected."""


@dataclass(eq=False, repr=False)
class World(ABC):
    """A set of nodes, with methods to control them, call them and inject faults."""

    env: SimEnvironment
    images: Images
    """The behavior of images, as the scenario describes it."""
    registry: Registry
    """The versions of images. A live run only looks up their behavior, and never pulls."""
    _recorder: Recorder
    _fault_log: FaultLog
    _faults: NetworkFaults
    _calls: Calls
    _digest: Digest
    hosts: Mapping[str, Machine] = field(default_factory=dict, init=False)
    """The machines, by their node's name. A subclass declares its own type of machine."""
    expected_boot_duration: Duration | None = field(default=None, init=False)
    """The expected boot duration of a real machine, from the call to `boot` until its node is up.
    None if the world has no real machines.
    """
    _islands: tuple[str, ...] = field(default=(), init=False)
    _network_faults: dict[FaultID, _NetworkFault] = field(default_factory=dict, init=False)
    """The network faults that still affect a link."""

    # ── time ─────────────────────────────────────────────────────────────────────────────────

    @abstractmethod
    def run(self, until: Instant) -> None:
        """Process everything that happens before the time `until` of `env`."""

    @property
    @abstractmethod
    def wall_clock_epoch(self) -> Instant:
        """The Unix time, in nanoseconds, that corresponds to the scenario's start (t = 0)."""

    @property
    def now(self) -> Instant:
        """The current time of the simulation kernel, in nanoseconds."""
        return self.env.now

    @property
    def origin(self) -> Instant:
        """The time of `env` that corresponds to t = 0. `mark_origin` must have been called."""
        origin = self._recorder.origin
        assert origin is not None, "the time origin (t = 0) has not been set yet"
        return origin

    @property
    def t(self) -> Instant:
        """The time elapsed since the start of the scenario (t = 0), in nanoseconds."""
        return self.env.now - self.origin

    def lateness(self) -> Duration:
        """Return how much later than `now` an action really happens; 0 in a simulation."""
        return 0

    def mark_origin(self) -> None:
        """Define the current time as t = 0, the moment at which the swarm is up."""
        self._recorder.mark_origin()

    def move_origin(self, delay: Duration) -> None:
        """Move t = 0 later by `delay`. Observers must adjust any timestamps they have stored."""
        self._recorder.move_origin(delay)

    # ── the trace and the digest ─────────────────────────────────────────────────────────────

    @abstractmethod
    def add_observer(self, observer: Observer) -> None:
        """Report all further trace records to an observer.

        A simulated world also reports the boots, steps and crashes of its nodes.
        """

    def watch_engines(self, listener: Callable[[str, str], None]) -> None:
        """Report a task's id and `pull` or `create` when that step begins, and "" when it ends.

        Real engines report nothing.
        """
        return

    @abstractmethod
    def add_step(self, node: str, step: object) -> None:
        """Hash an additional event, such as a client request, into the digest, if there is one.

        `step` must be an immutable value.
        """

    @property
    def trace(self) -> Sequence[TraceRecord]:
        """The trace records collected so far; empty until `mark_origin` has been called."""
        return self._recorder.records

    @property
    def digest(self) -> str:
        """The digest of the execution so far; empty for live runs, which aren't reproducible."""
        return self._digest.value

    @property
    def steps(self) -> int:
        """Number of steps that all nodes have taken; 0 in live runs."""
        return self._digest.steps

    @property
    def checkpoints(self) -> list[Checkpoint]:
        """The intermediate hashes of the execution digest, taken every 256 steps."""
        return self._digest.checkpoints

    def observe(self, node: str, record: TraceRecord) -> None:
        """Add a record to the trace, with the given node and the current time."""
        self._recorder.record(node, record)

    def _set_fault(self, name: str, settings: TraceRecord, *, is_active: bool) -> None:
        """Record a node's new settings, which replace its previous ones of the same kind.

        `is_active` is False if the settings are those of a healthy node.
        """
        self.observe(name, settings)
        if is_active:
            self._fault_log.begin(name, type(settings), settings=settings)
        else:
            self._fault_log.end(name, type(settings))

    # ── nodes ────────────────────────────────────────────────────────────────────────────────

    def host(self, name: str) -> Machine:
        """Return a machine by its node's name.

        Raises:
            NotFound: no such node.
        """
        return get_host(self.hosts, name)

    @abstractmethod
    def add(self, config: NodeConfig) -> Machine:
        """Add a machine in the powered-off state."""

    @abstractmethod
    def boot(self, name: str) -> bool:
        """Boot a machine. Return False if it is already up."""

    @abstractmethod
    def begin_boot(self, name: str, at_least: Duration) -> None:
        """Announce that `boot` is about to start a machine that was powered off.

        The node must not come up earlier than `at_least` from now. This matters only for real
        machines, because other machines boot instantly.
        """

    @abstractmethod
    def is_booting(self, name: str) -> bool:
        """Return True between `begin_boot` and the time a real machine's node is up."""

    @abstractmethod
    def is_registered(self, name: str) -> bool:
        """Return True if a node has a session with a manager, as far as this world can observe."""

    @abstractmethod
    def crash(
        self, name: str, lose: faults.Lose = "nothing", *, containers: faults.Fate = "die"
    ) -> bool:
        """Crash a node immediately. Return False if it is already down.

        Args:
            name: The node's name.
            lose: The data that its disk loses.
            containers: The effect of the crash on the node's containers.
        """

    @abstractmethod
    def shut_down(self, name: str) -> None:
        """Ask a node to stop gracefully, unless it is down."""

    @abstractmethod
    def is_stopping(self, name: str) -> bool:
        """Return True if the node was asked to shut down and is still running."""

    @abstractmethod
    def power_off(self, name: str) -> None:
        """Power off a machine whose node is down, so that it drops packets silently."""

    @abstractmethod
    def _set_config(self, config: NodeConfig) -> None:
        """Store the configuration that a machine uses from its next boot on."""

    def add_machine(self, config: NodeConfig) -> Machine:
        """Add a machine and boot it."""
        host = self.add(config)
        self.boot(config.name)
        return host

    def reinstall(self, config: NodeConfig) -> None:
        """Boot a machine that has lost its disk, with a new configuration."""
        self._set_config(config)
        self.boot(config.name)

    def configure_rejoin(self, name: str, managers: Sequence[str], token: str) -> None:
        """Set the managers and join token that a machine uses if it boots with an empty disk."""
        self._set_config(with_managers(self.host(name).config, tuple(managers), token))

    def restart(self, name: str) -> bool:
        """Boot a machine again; equivalent to `boot`."""
        return self.boot(name)

    def pause(self, name: str) -> bool:
        """Suspend a node's process but not its containers. Return False if it is down or paused."""
        host = self.host(name)
        if not host.up or host.paused:
            return False
        self._set_fault(name, faults.ProcessPaused(targets=(name,)), is_active=True)
        host.pause()
        return True

    def freeze(self, name: str) -> bool:
        """Stop a whole machine, but not its clocks. Return False if it is down or paused."""
        host = self.host(name)
        if not host.up or host.paused:
            return False
        self._set_fault(name, faults.ProcessPaused(targets=(name,), machine=True), is_active=True)
        host.freeze()
        return True

    def resume(self, name: str) -> bool:
        """Resume a paused or frozen node. Return False if it is neither."""
        host = self.host(name)
        if not host.paused:
            return False
        self.observe(name, faults.ProcessResumed(targets=(name,)))
        self._fault_log.end(name, faults.ProcessPaused)
        host.resume()
        return True

    # ── containers ───────────────────────────────────────────────────────────────────────────

    @abstractmethod
    def set_image(self, name: str, behaviour: ImageBehaviour) -> None:
        """Change an image's behaviour from now on."""

    @abstractmethod
    def exit_container(self, node: str, task: str, code: int) -> bool:
        """Make a task's container exit. Return False if it is known not to run on this node."""

    @abstractmethod
    def make_unhealthy(self, node: str, task: str) -> None:
        """Make a task's container unhealthy."""

    # ── clients ──────────────────────────────────────────────────────────────────────────────

    def call(self, name: str, request: Value, on_reply: OnReply, timeout: Duration) -> int:
        """Send a client request to a node, and return the id of the call.

        `on_reply` receives the response, or None if the node is down, crashes, or the call times
        out.
        """
        return self._calls.call(self.host(name), request, on_reply, timeout)

    def list_pending_calls(self, timeout: Duration) -> tuple[int, ...]:
        """Return the ids of the pending client calls that were made with the given timeout."""
        return self._calls.list_pending_with_timeout(timeout)

    def cancel_call(self, id: int) -> None:
        """Cancel a call; `on_reply` won't be called."""
        self._calls.cancel(id)

    # ── network faults ───────────────────────────────────────────────────────────────────────

    @abstractmethod
    def use_profile(self, profile: Profile) -> None:
        """Use another profile of latencies and losses from now on."""

    @property
    def topology(self) -> PhysicalNetwork:
        """The racks, switches and physical links."""
        return self._faults.topology

    def use_topology(self, topology: PhysicalNetwork) -> None:
        """Set the physical network topology through which messages are routed."""
        self._faults.use_topology(topology)

    @property
    def switched_off(self) -> tuple[str, ...]:
        """The racks and switches without power."""
        return tuple(self._faults.switched_off)

    def set_power(self, switch: str, *, is_on: bool) -> None:
        """Power a switch or a rack's switch on or off, unless it is already in that state."""
        if is_on == (switch in self.switched_off):
            self._faults.set_power(switch, is_on=is_on)
            if is_on:
                self.observe("", faults.SwitchRestarted(targets=(switch,)))
                self._fault_log.end("", faults.SwitchCrashed, subject=switch)
            else:
                self.observe("", faults.SwitchCrashed(targets=(switch,)))
                self._fault_log.begin("", faults.SwitchCrashed, subject=switch)

    def observe_routes(self) -> None:
        """Add a trace record if the topology has split into different disconnected node groups."""
        islands = self._faults.find_disconnected_groups() if self.topology.links else []
        groups = tuple(map(",".join, islands)) if len(islands) > 1 else ()
        if groups != self._islands:
            self._islands = groups
            self.observe("", faults.RoutesChanged(groups=groups))

    def partition(
        self, groups: Sequence[Sequence[str]], only: tuple[faults.LinkKind, ...] = LINK_KINDS
    ) -> FaultID:
        """Cut every link between nodes of different groups, and return the id of the fault.

        Nodes that are in no group are unaffected. `only` restricts the fault to some of the
        `LINK_KINDS`.

        Raises:
            NotFound: A node doesn't exist.
            InvalidSpec: A node is in two groups.
        """
        names = self._flatten_and_validate_names(*groups)
        fault = self._faults.partition(groups, only)
        labels = tuple(",".join(group) for group in groups)
        kinds = _omit_if_all(only)
        self.observe(
            "", faults.NetworkPartitioned(targets=names, groups=labels, fault=fault, only=kinds)
        )
        self._begin_network_fault(fault, _NetworkFault(faults.NetworkPartitioned, groups))
        return fault

    def set_link(
        self,
        sources: str | Sequence[str],
        targets: str | Sequence[str],
        link: LinkFault,
        *,
        oneway: bool = False,
        only: tuple[faults.LinkKind, ...] = LINK_KINDS,
    ) -> FaultID:
        """Apply a fault to the links from sources to targets, and back unless `oneway`.

        `only` restricts the fault to some of the `LINK_KINDS`. Returns the id of the fault.

        Raises:
            NotFound: no such node.
            InvalidSpec: a negative delay, or a probability outside 0 to a million.
        """
        from_ = _as_name_tuple(sources)
        to = _as_name_tuple(targets)
        self._flatten_and_validate_names(from_, to)
        _validate_link_fault(link)
        fault = self._faults.shape(from_, to, link, oneway=oneway, only=only)
        self.observe(
            "",
            faults.LinkChanged(
                targets=to,
                sources=from_,
                fault=fault,
                oneway=oneway,
                latency=link.latency,
                jitter=link.jitter,
                loss=link.loss,
                duplicate=link.duplicate,
                reorder=link.reorder,
                bandwidth=link.bandwidth,
                burst=link.burst or None,
                hold=link.hold or None,
                mtu=link.mtu or None,
                drop=link.drop or None,
                only=_omit_if_all(only),
                quantiles=tuple(map(format_distribution, link.quantiles)) or None,
            ),
        )
        self._begin_network_fault(fault, _NetworkFault(faults.LinkChanged, (from_, to)))
        return fault

    def _begin_network_fault(self, id: FaultID, fault: _NetworkFault) -> None:
        if self._affects_any_link(id, fault):
            self._network_faults[id] = fault
            self._fault_log.begin("", fault.kind, subject=id)

    def _record_heal(self, heal: faults.NetworkHealed) -> None:
        """Record a heal, and the end of each network fault that no longer affects any link."""
        self.observe("", heal)
        for id, fault in list(self._network_faults.items()):
            if not self._affects_any_link(id, fault):
                del self._network_faults[id]
                self._fault_log.end("", fault.kind, subject=id)

    def _affects_any_link(self, id: FaultID, fault: _NetworkFault) -> bool:
        links = (ends for sides in combinations(fault.sides, 2) for ends in product(*sides))
        return any(
            first != second and self.is_fault_active(id, (first, second)) for first, second in links
        )

    def is_fault_active(self, fault: FaultID, names: Sequence[str]) -> bool:
        """Return True if a network fault isn't fully healed among these nodes or switches."""
        return self._faults.is_active_between(fault, names)

    def heal(self, fault: FaultID | None = None) -> bool:
        """Heal one network fault, or all if `fault` is None. Return False if it isn't active."""
        if fault is None:
            self._faults.heal_all()
            self._record_heal(faults.NetworkHealed(targets=tuple(self.hosts), fault=None))
            return True
        ended = self._faults.heal(fault)
        if ended:
            self._record_heal(faults.NetworkHealed(targets=(), fault=fault))
        return ended

    def heal_nodes(self, names: Sequence[str]) -> None:
        """Heal all network faults on the links to and from these nodes."""
        targets = self._flatten_and_validate_names(names)
        self._faults.heal_nodes(names)
        self._record_heal(faults.NetworkHealed(targets=targets, fault=None))

    def heal_groups(self, groups: Sequence[Sequence[str]]) -> None:
        """Heal all network faults between nodes of different groups."""
        targets = self._flatten_and_validate_names(*groups)
        self._faults.heal_groups(groups)
        group_labels = tuple(",".join(group) for group in groups)
        self._record_heal(faults.NetworkHealed(targets=targets, fault=None, groups=group_labels))

    @property
    def has_network_faults(self) -> bool:
        """True if a partition or a link fault is active, or a switch has no power."""
        return self._faults.has_active_faults or bool(self._faults.switched_off)

    def list_delayed_connections(self) -> list[tuple[str, str]]:
        """Return each manager with a peer that is back, but to which it hasn't reconnected.

        simswarm's live nodes have no such delay.
        """
        return []

    def is_cut(self, source: str, target: str) -> bool:
        """Return True if the control-plane link from `source` to `target` is cut."""
        return self._faults.condition(source, target).cut

    def get_link_condition(self, source: str, target: str, kind: faults.LinkKind) -> Condition:
        """Return the combined effect of faults and topology on one kind of link between nodes."""
        return self._faults.condition(source, target, kind)

    def is_overlay_blocked(self, source: str, target: str) -> bool:
        """Return True if no overlay network traffic can get from `source` to `target`."""
        condition = self._faults.condition(source, target, "overlay")
        fault = condition.fault
        return source != target and (condition.cut or fault.hold or fault.loss >= MILLION)

    def _flatten_and_validate_names(self, *groups: Sequence[str]) -> tuple[str, ...]:
        """Return the node names of all groups as one sequence, and check that they exist.

        Raises:
            NotFound: there is no such node, rack or switch.
        """
        names = (name for group in groups for name in group)
        return tuple(
            name if self.topology.neighbours(name) else self.host(name).name for name in names
        )


def get_host(hosts: Mapping[str, AnyMachine], name: str) -> AnyMachine:
    """Return one of a world's machines by its node's name.

    Raises:
        NotFound: no such node.
    """
    host = hosts.get(name)
    if host is None:
        raise NotFound(f"no node {name} exists")
    return host


def _as_name_tuple(names: str | Sequence[str]) -> tuple[str, ...]:
    return (names,) if isinstance(names, str) else tuple(names)


def _omit_if_all(kinds: tuple[faults.LinkKind, ...]) -> tuple[faults.LinkKind, ...] | None:
    return None if kinds == LINK_KINDS else kinds


def _validate_link_fault(link: LinkFault) -> None:
    if min(link.latency, link.jitter, link.bandwidth, link.burst, link.mtu) < 0:
        raise InvalidSpec(
            "latency, jitter, bandwidth, burst and mtu of a link must not be negative"
        )
    get_message_tags(link.drop)  # Raises InvalidSpec for an unknown message type.
    for probability in (link.loss, link.duplicate, link.reorder):
        if not 0 <= probability <= MILLION:
            raise InvalidSpec("a probability must be between 0 and 1,000,000 parts per million")
