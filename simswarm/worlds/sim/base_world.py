"""The methods that a simulated and a live world share.

Both run callbacks on a `SimEnvironment` and keep the trace in a `Recorder`. A subclass boots and
ends the nodes, and applies the network faults.

Not here: simulated machines (`world.py`), processes (`live/supervisor/world.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Generic, TypeVar

from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.errors import InvalidSpec, NotFound
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.node.contacts import with_managers
from simswarm.worlds.sim.calls import Calls, Machine, OnReply
from simswarm.worlds.sim.digest import Checkpoint, Digest
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.network.faults import (
    LINK_KINDS,
    Condition,
    FaultID,
    LinkFault,
    LinkKind,
    NetworkFaults,
)
from simswarm.worlds.sim.network.kinds import kind_tags
from simswarm.worlds.sim.network.topology import PhysicalNetwork
from simswarm.worlds.sim.recorder import Recorder

AnyMachine = TypeVar("AnyMachine", bound=Machine)


@dataclass(eq=False, repr=False)
class BaseWorld(Generic[AnyMachine]):
    """Nodes, their clients, and the faults of their network."""

    env: SimEnvironment
    _recorder: Recorder
    _faults: NetworkFaults
    _calls: Calls
    _digest: Digest
    hosts: dict[str, AnyMachine] = field(default_factory=dict, init=False)
    own_boot_time: Duration | None = field(default=None, init=False)
    """The time that a real machine is expected to take from `boot` until its node is up. None if
    there are no real machines."""
    _islands: tuple[str, ...] = field(default=(), init=False)

    @property
    def now(self) -> Instant:
        """The time of `env`, in nanoseconds."""
        return self.env.now

    @property
    def origin(self) -> Instant:
        """The time of `env` at t = 0, which must be marked already."""
        origin = self._recorder.origin
        assert origin is not None, "t = 0 has not been marked yet"
        return origin

    @property
    def t(self) -> Instant:
        """Nanoseconds since t = 0."""
        return self.env.now - self.origin

    def mark_origin(self) -> None:
        """Set the current time as t = 0, because the swarm is up."""
        self._recorder.mark_origin()

    def move_origin(self, delay: Duration) -> None:
        """Move t = 0 to a later time. Observers must correct the times that they have kept."""
        self._recorder.move_origin(delay)

    @property
    def trace(self) -> Sequence[TraceRecord]:
        """The records so far; empty before t = 0 is marked."""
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
        """The digest's checkpoints, one every 256 steps."""
        return self._digest.checkpoints

    def observe(self, node: str, kind: str, **fields: Field) -> None:
        """Add a record to the trace."""
        self._recorder.record(node, kind, tuple(fields.items()))

    def _fault(self, name: str, kind: str, **fields: Field) -> None:
        self.observe(name, kind, targets=(name,), **fields)

    # ── nodes ────────────────────────────────────────────────────────────────────────────────

    def host(self, name: str) -> AnyMachine:
        """Return a machine by its node's name.

        Raises:
            NotFound: no such node.
        """
        host = self.hosts.get(name)
        if host is None:
            raise NotFound(f"no node {name} in this world")
        return host

    def add(self, config: NodeConfig) -> AnyMachine:
        """Add a machine that is switched off."""
        raise NotImplementedError

    def boot(self, name: str) -> bool:
        """Switch a machine on; False if it is up already."""
        raise NotImplementedError

    def begin_boot(self, name: str, at_least: Duration) -> None:
        """Announce that `boot` is about to start a machine that was off, and that its node isn't
        due for this time yet. Only real machines care: others are up at once."""

    def is_booting(self, name: str) -> bool:
        """True from `begin_boot` until the node of a real machine is up."""
        return False

    def is_stopping(self, name: str) -> bool:
        """True while a node that was asked to shut down still runs."""
        return False

    def _use(self, config: NodeConfig) -> None:
        """Use this configuration for a machine's next boots."""
        raise NotImplementedError

    def add_machine(self, config: NodeConfig) -> AnyMachine:
        """Add a machine and switch it on."""
        host = self.add(config)
        self.boot(config.name)
        return host

    def reinstall(self, config: NodeConfig) -> None:
        """Switch on a machine that has lost its disk, with a new configuration."""
        self._use(config)
        self.boot(config.name)

    def configure_rejoin(self, name: str, managers: Sequence[str], token: str) -> None:
        """Configure how a machine joins by itself if it ever boots with an empty disk."""
        self._use(with_managers(self.host(name).config, tuple(managers), token))

    def restart(self, name: str) -> bool:
        """The same as `boot`."""
        return self.boot(name)

    def pause(self, name: str) -> bool:
        """Suspend a node's process; its containers keep running. False if it is down or paused."""
        host = self.host(name)
        if not host.up or host.paused:
            return False
        self._fault(name, "process.pause")
        host.pause()
        return True

    def resume(self, name: str) -> bool:
        """Let a paused node continue; False if it isn't paused."""
        host = self.host(name)
        if not host.paused:
            return False
        self._fault(name, "process.resume")
        host.resume()
        return True

    # ── clients ──────────────────────────────────────────────────────────────────────────────

    def call(self, name: str, request: Value, on_reply: OnReply, timeout: Duration) -> int:
        """Send a client's request to a node; returns the call's id.

        `on_reply` gets the answer once, or None if the node is down, goes down, or the time is up.
        """
        return self._calls.call(self.host(name), request, on_reply, timeout)

    def open_calls(self, timeout: Duration) -> tuple[int, ...]:
        """Return the ids of the calls with this timeout that have no answer yet."""
        return self._calls.open_with(timeout)

    def cancel_call(self, id: int) -> None:
        """Cancel a call; `on_reply` won't be called."""
        self._calls.cancel(id)

    # ── network faults ───────────────────────────────────────────────────────────────────────

    @property
    def topology(self) -> PhysicalNetwork:
        """The racks, switches and physical links."""
        return self._faults.topology

    def use_topology(self, topology: PhysicalNetwork) -> None:
        """Route messages through this network from now on."""
        self._faults.use_topology(topology)

    @property
    def switched_off(self) -> tuple[str, ...]:
        """The racks and switches without power."""
        return tuple(self._faults.switched_off)

    def set_power(self, switch: str, *, is_on: bool) -> None:
        """Switch a switch, or that of a rack, on or off, unless it is already."""
        if is_on == (switch in self.switched_off):
            self._faults.set_power(switch, is_on=is_on)
            self.observe("", "switch.restart" if is_on else "switch.crash", targets=(switch,))

    def observe_routes(self) -> None:
        """Record the groups of nodes without a physical route between them, if they changed."""
        islands = self._faults.islands() if self.topology.links else []
        groups = tuple(map(",".join, islands)) if len(islands) > 1 else ()
        if groups != self._islands:
            self._islands = groups
            self.observe("", "network.routes", groups=groups)

    def partition(
        self, groups: Sequence[Sequence[str]], only: tuple[LinkKind, ...] = LINK_KINDS
    ) -> FaultID:
        """Cut every link between nodes of different groups; nodes in no group reach everybody.

        With `only`, links of these kinds (`LINK_KINDS`).

        Raises:
            NotFound: no such node.
            InvalidSpec: a node is in two groups.
        """
        names = self._existing_names(*groups)
        fault = self._faults.partition(groups, only)
        written = tuple(",".join(group) for group in groups)
        fields: dict[str, Field] = {"targets": names, "groups": written, "fault": fault}
        self.observe("", "network.partition", **fields, **_only(only))
        return fault

    def set_link(
        self,
        sources: str | Sequence[str],
        targets: str | Sequence[str],
        link: LinkFault,
        *,
        oneway: bool = False,
        only: tuple[LinkKind, ...] = LINK_KINDS,
    ) -> FaultID:
        """Apply a fault to the links from sources to targets, and back unless `oneway`.

        With `only`, to links of these kinds (`LINK_KINDS`).

        Raises:
            NotFound: no such node.
            InvalidSpec: a negative delay, or a probability outside 0 to a million.
        """
        from_, to = _names(sources), _names(targets)
        self._existing_names(from_, to)
        _check_link(link)
        fault = self._faults.shape(from_, to, link, oneway=oneway, only=only)
        self.observe(
            "",
            "network.link",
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
            **_optional_fields(link),
            **_only(only),
        )
        return fault

    def heal(self, fault: FaultID | None = None) -> bool:
        """End one network fault, or all; False if that fault isn't in force."""
        if fault is None:
            self._faults.heal_all()
            self.observe("", "network.heal", targets=tuple(self.hosts), fault=None)
            return True
        ended = self._faults.heal(fault)
        if ended:
            self.observe("", "network.heal", targets=(), fault=fault)
        return ended

    def heal_nodes(self, names: Sequence[str]) -> None:
        """End every network fault for the links of these nodes."""
        targets = self._existing_names(names)
        self._faults.heal_nodes(names)
        self.observe("", "network.heal", targets=targets, fault=None)

    def heal_groups(self, groups: Sequence[Sequence[str]]) -> None:
        """End every network fault between nodes of different groups."""
        targets = self._existing_names(*groups)
        self._faults.heal_groups(groups)
        written = tuple(",".join(group) for group in groups)
        self.observe("", "network.heal", targets=targets, fault=None, groups=written)

    def is_cut(self, source: str, target: str) -> bool:
        """True if no message can get from one node to another."""
        return self._faults.condition(source, target).cut

    def link_condition(self, source: str, target: str, kind: LinkKind) -> Condition:
        """Return what faults and physical links do to one kind of message between two nodes."""
        return self._faults.condition(source, target, kind)

    def is_overlay_blocked(self, source: str, target: str) -> bool:
        """True if no packet of containers gets from one node to another."""
        condition = self._faults.condition(source, target, "overlay")
        fault = condition.fault
        return source != target and (condition.cut or fault.hold or fault.loss >= MILLION)

    def _existing_names(self, *groups: Sequence[str]) -> tuple[str, ...]:
        """Return the names in all groups.

        Raises:
            NotFound: there is no such node, rack or switch.
        """
        names = (name for group in groups for name in group)
        return tuple(
            name if self.topology.neighbours(name) else self.host(name).name for name in names
        )


def _names(names: str | Sequence[str]) -> tuple[str, ...]:
    return (names,) if isinstance(names, str) else tuple(names)


def _only(kinds: tuple[str, ...]) -> dict[str, Field]:
    """Return the kinds of links for the trace, unless a fault affects all."""
    return {} if kinds == LINK_KINDS else {"only": kinds}


def _optional_fields(link: LinkFault) -> dict[str, Field]:
    """Return the fields that few link faults use, for the trace."""
    optional: dict[str, Field] = {
        "burst": link.burst,
        "hold": link.hold,
        "mtu": link.mtu,
        "drop": link.drop,
    }
    return {name: value for name, value in optional.items() if value}


def _check_link(link: LinkFault) -> None:
    if min(link.latency, link.jitter, link.bandwidth, link.burst, link.mtu) < 0:
        raise InvalidSpec(
            "latency, jitter, bandwidth, burst and mtu of a link must not be negative"
        )
    kind_tags(link.drop)
    for chance in (link.loss, link.duplicate, link.reorder):
        if not 0 <= chance <= MILLION:
            raise InvalidSpec("a probability must be between 0 and 1,000,000 parts per million")
