"""Runs one hunt: plays a plan and returns its outcome.

    faults     clients work while the plan's faults happen; the oracles check every step
    recovery   a majority (the core) is healed and must recover in time; the rest stays impaired
    end        all registers are read, and the history is checked for linearizability

Verdicts: `held`; `violated`; `not recoverable` (no violation, but too few disks are left for a
recovery); `unknown` (the check of the history reached its limit).

Invariants:
    I1. Equal plans give equal outcomes, digests included.
    I2. The first violation ends the run.

Source: TigerBeetle's two modes, safety and liveness, in one run.
Not here: many runs (`search.py`), making plans smaller (`shrinker.py`), the invariants
(`oracles.py`, `recovery.py`, `clients.py`).
"""

from __future__ import annotations

import traceback
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Literal

from simswarm.check.history import Operation
from simswarm.check.raft.rules import is_quorum
from simswarm.hunt.raft.clients import Clients
from simswarm.hunt.raft.found import Checks, InvariantViolated
from simswarm.hunt.raft.kv_state_machine import decode_answer
from simswarm.hunt.raft.nemesis import Nemesis
from simswarm.hunt.raft.node import HuntNode, MemberBooter, members_of
from simswarm.hunt.raft.oracles import Oracles
from simswarm.hunt.raft.plan import Plan, raft_id
from simswarm.hunt.raft.recovery import (
    RECOVERY_RULES,
    RECOVERY_TIMEOUTS,
    STREAM_RECOVERY,
    Recovery,
    read_all,
)
from simswarm.hunt.raft.reference import MembershipTracker
from simswarm.hunt.raft.watchdog import watchdog
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.config import NodeConfig, RaftSettings
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.raft import membership as members
from simswarm.swarm.raft.messages import Membership
from simswarm.worlds.sim.digest import Checkpoint, StepRecord
from simswarm.worlds.sim.distributions import Quantiles
from simswarm.worlds.sim.driver import Boot
from simswarm.worlds.sim.network.profiles import LinkProfile, Profile, lan, perfect
from simswarm.worlds.sim.recorder import Level
from simswarm.worlds.sim.world import World

__all__ = ["RECOVERY_TIMEOUTS", "STREAM_RECOVERY", "Outcome", "network", "play"]

LOSSY = "slow"
"""The network that loses messages without any fault. Two lost heartbeats in a row can start an
election, so a stable leader isn't required there."""
HELD, VIOLATED, NOT_RECOVERABLE, UNKNOWN = "held", "violated", "not recoverable", "unknown"
OracleSet = Literal["all", "client"]
"""All oracles, or only those that need no access to members: clients' answers, and exceptions."""


@dataclass(frozen=True)
class Outcome:
    """Result of one hunt."""

    verdict: str
    invariant: str = ""
    message: str = ""
    at: int = 0
    """Simulated nanoseconds at the end or at the violation."""
    digest: str = ""
    """Empty if it wasn't requested."""
    steps: int = 0
    counters: dict[str, int] = field(default_factory=dict)
    """Counts of elections, commits, operations, probes, and faults by kind."""
    records: tuple[TraceRecord, ...] = ()
    """The trace, if it was requested."""
    wrong_answer: Operation | None = None
    """The operation that shows a violation of the clients' history, which is checked at the end."""
    checked: dict[str, int] = field(default_factory=dict)
    """The number of times that each invariant was checked."""
    members: tuple[str, ...] = ()
    """The members by the last configuration that was applied."""
    checkpoints: tuple[Checkpoint, ...] = ()
    recorded_steps: tuple[StepRecord, ...] = ()
    """Descriptions of the steps that were requested."""
    exceptions: dict[str, int] = field(default_factory=dict)
    """The exceptions that a program in the lab has survived, with their counts."""
    shared_packages: tuple[str, ...] = ()
    """The packages of such a program of which all members had the same copy."""
    suspect_variables: frozenset[str] = field(default=frozenset(), compare=False)
    """Shared variables that such a program seems to have changed indirectly, as by `globals()`."""

    @property
    def violated(self) -> bool:
        """True if an invariant was violated."""
        return self.verdict == VIOLATED


def play(
    plan: Plan,
    *,
    keep_trace: bool = False,
    oracles: OracleSet = "all",
    digest: bool = True,
    level: Level = "normal",
    record_steps: tuple[int, int] | None = None,
) -> Outcome:
    """Play a plan.

    Args:
        plan: The settings and faults.
        keep_trace: Return the trace, too.
        oracles: The checks to use.
        digest: Compute the digest of the run.
        level: The level of the trace.
        record_steps: The first and last step to describe, for finding a difference.
    """
    hunt = _Hunt(plan, oracles, digest=digest, level=level, record_steps=record_steps)
    return hunt.outcome(keep_trace=keep_trace)


class Trial:
    """One run of a plan, on any kind of members."""

    nemesis: Nemesis
    clients: Clients

    def __init__(
        self,
        plan: Plan,
        boot: Boot,
        *,
        digest: bool = True,
        level: Level = "normal",
        record_steps: tuple[int, int] | None = None,
    ) -> None:
        """`boot`: boots a member from its disk."""
        self.plan = plan
        self.world = World(
            plan.seed,
            profile=network(plan.network),
            level=level,
            boot=boot,
            answers=decode_answer,
            hashes=digest,
            record_steps=record_steps,
        )
        self.world.mark_origin()

    def outcome(self, *, keep_trace: bool = False) -> Outcome:
        """Play the plan to its end, or to the first violation."""
        verdict, found = UNKNOWN, InvariantViolated("", "")
        try:
            verdict = self.play()
        except InvariantViolated as broken:
            verdict, found = VIOLATED, broken
        world = self.world
        return Outcome(
            verdict,
            found.invariant,
            found.message,
            world.now,
            world.digest,
            world.steps,
            self.counters(),
            tuple(world.trace) if keep_trace else (),
            found.wrong_answer,
        )

    def play(self) -> str:
        """Run the phase with faults and the recovery; return the verdict."""
        raise NotImplementedError

    def counters(self) -> dict[str, int]:
        """Counts for `Outcome.counters`."""
        raise NotImplementedError

    def core(self) -> tuple[str, ...]:
        """Return the members to heal: those with intact disks, from `core_first` on, and as many as
        they need to recover."""
        plan, nemesis = self.plan, self.nemesis
        known = nemesis.started_members()
        start = plan.core_first % len(known)
        gone = {**nemesis.lost, **nemesis.removed}
        intact = [name for name in (*known[start:], *known[:start]) if name not in gone]
        size = max(plan.core or len(known), plan.majority)
        while size < len(intact) and not self.can_recover(intact[:size]):
            size += 1
        return tuple(name for name in known if name in intact[:size])

    def can_recover(self, core: Sequence[str]) -> bool:
        """Return True if these members are a majority."""
        return len(core) >= self.plan.majority

    def run_fault_phase(self) -> None:
        """Run the phase with faults."""
        for name in self.plan.names:
            self.world.boot(name)
        self.world.run(self.plan.fault_phase * MILLISECOND)
        self.clients.closing = True


def network(name: str) -> Profile:
    """Return the profile of links and disks with this name."""
    if name == "perfect":
        return perfect()
    if name == "lan":
        return lan()
    return Profile(
        "slow",
        LinkProfile(Quantiles(4 * MILLISECOND, 25 * MILLISECOND), loss=5_000, duplicate=5_000),
        fsync=Quantiles(3 * MILLISECOND, 20 * MILLISECOND),
    )


class _Hunt(Trial):
    """One run."""

    def __init__(
        self,
        plan: Plan,
        watch: OracleSet,
        *,
        digest: bool,
        level: Level,
        record_steps: tuple[int, int] | None,
    ) -> None:
        self.watch = watch
        self._recovery_checks = Checks(*RECOVERY_RULES)
        self._members = MemberBooter(plan)
        super().__init__(
            plan, self._members.boot, digest=digest, level=level, record_steps=record_steps
        )
        world = self.world
        self.nemesis = Nemesis(world, plan, members=self._members)
        self.oracles: Oracles | MembershipTracker = MembershipTracker(plan)
        if watch == "all":
            self.oracles = Oracles(lambda: world.now, plan, self.nemesis.cuts, world)
        world.observers.extend((self.oracles, self.nemesis))
        machines = members_of(plan)
        settings = RaftSettings(tick=plan.tick * MILLISECOND)
        for name in plan.machines:
            world.add(NodeConfig(name, name, NodeRole.MANAGER, (), machines, raft=settings))
        self.clients = Clients(world, plan, Entropy(plan.seed, "/clients"))
        self.clients.checks_indexes = watch == "all"
        if watch == "all":
            self.clients.committed = lambda: self.oracles.reference.index

    def outcome(self, *, keep_trace: bool = False) -> Outcome:
        """Play the plan to its end, or to the first violation."""
        outcome = super().outcome(keep_trace=keep_trace)
        checked = self.oracles.checked if isinstance(self.oracles, Oracles) else {}
        _, config = self.oracles.reference.configs[-1]
        return replace(
            outcome,
            checked=checked | self.clients.checks.counts | self._recovery_checks.counts,
            members=tuple(f"m{id}" for id in sorted(members.member_ids(config))),
            checkpoints=tuple(self.world.checkpoints),
            recorded_steps=tuple(self.world.recorded_steps),
        )

    def play(self) -> str:
        """Run the phase with faults and the recovery; return the verdict."""
        try:
            with watchdog():
                return self._play()
        except InvariantViolated:
            raise
        except Exception as error:
            # a member that asserts, or can't read its own disk, is wrong whatever happened to it
            kind, last = type(error).__name__, traceback.extract_tb(error.__traceback__)[-1]
            message = f"{error} ({Path(last.filename).name}, {last.name})"
            raise InvariantViolated(f"no impossible state ({kind})", message) from error

    def _play(self) -> str:
        plan, world, clients = self.plan, self.world, self.clients
        self.run_fault_phase()
        self._boot_damaged_members()
        core = self.core()
        self.nemesis.heal_core(core)
        if not self.can_recover(core):
            return UNKNOWN if not clients.judge() else NOT_RECOVERABLE
        inside = self.watch == "all"
        operator, reference = self.nemesis.operator, self.oracles.reference
        recovery = Recovery(
            world, plan, clients, operator, core, self._recovery_checks, reference, inside=inside
        )
        recovery.recover()
        read_all(world, clients, core)
        if inside and plan.transport == "datagram":
            recovery.write_with_loss()
        if plan.stable and inside and plan.network != LOSSY:
            self.nemesis.drop_delayed_messages()
            back = self.nemesis.reconnect_outsiders()
            recovery.await_leader()
            if back and not self.nemesis.isolate_from_leader():
                recovery.await_leader()
            recovery.stay_stable()
        return HELD if clients.judge() else UNKNOWN

    def counters(self) -> dict[str, int]:
        """Counts for `Outcome.counters`."""
        nemesis = self.nemesis
        seen = {**self.oracles.counters, **nemesis.fired}
        seen["operations"] = len(self.clients.history)
        reference, elections = self.oracles.reference, seen["elections"]
        terms = [
            host.node.raw.raft.term
            for host in self.world.hosts.values()
            if isinstance(host.node, HuntNode)
        ]
        probes = {
            "old message heard again": nemesis.replays.heard,
            "leader changed": max(0, elections - 1),
            "term without a leader": max(0, max(terms, default=0) - elections),
            "command repeated": reference.repeated,
            "session ended": reference.ended,
        }
        return seen | {name: count for name, count in probes.items() if count}

    def _boot_damaged_members(self) -> None:
        """Start members with damaged disks, so that they refuse before the core is chosen."""
        for name in self._members.damaged:
            if not self.world.host(name).up and name not in self.nemesis.lost:
                self.world.restart(name)

    def can_recover(self, core: Sequence[str]) -> bool:
        """Return True if these members are a majority of every configuration that may be in
        force."""
        configs = list(self._configs())
        # a member that knows of its removal helps nobody any more
        still = {id for config in configs[1:] for id in members.member_ids(config)}
        ids = [id for name in core if (id := raft_id(name)) in still]
        return all(is_quorum(config, ids) for config in configs)

    def _configs(self) -> Iterator[Membership]:
        """Return the configurations that members may use: the committed one, the one before it on
        members that lag behind, and later proposals of leaders."""
        configs = self.oracles.reference.configs
        yield configs[-2:][0][1]
        committed, config = configs[-1]
        yield config
        for proposal in self._members.operator_requests.proposals:
            if proposal.at > committed:
                yield proposal.outcome
