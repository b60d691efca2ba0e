"""The second phase of a hunt: the core is healed and must recover within a time limit.

    a leader is elected          and the whole core follows it
    progress                     a write commits, and registers can be read
    members catch up             all members in the core hold the same state
    joint configurations end     by themselves, or at the operator's command
    leadership transfers end     one way or the other
    learners are promoted        those in the core, at the operator's command
    no follower is stuck         in probing, or in receiving a snapshot
    a stable leader              without faults in the core, the same leader leads on in its term

One write tests the first two rules. The others are checked every `_CHECK_INTERVAL`, and all must
hold at the same time. Where messages travel as datagrams, they must hold again after a last write,
of whose messages half are lost.

Invariants:
    I1. The time limit allows for several split elections. It begins when a message, write, step or
        timer that a fault has delayed can't be under way any more.

Source: raft-and-faults catalogue of liveness properties V1 to V7; TigerBeetle's liveness mode.
Not here: the choice of the core, and the faults that go on outside it (`nemesis.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from simswarm.hunt.raft.clients import Clients
from simswarm.hunt.raft.found import Checks, InvariantViolated
from simswarm.hunt.raft.kv_state_machine import Done
from simswarm.hunt.raft.member_inspector import leader_of
from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.raft.operator import Operator
from simswarm.hunt.raft.plan import Plan, raft_id
from simswarm.hunt.raft.reference import Reference
from simswarm.hunt.register_commands import Command
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.raft import ProgressState
from simswarm.swarm.raft import membership as members
from simswarm.swarm.raft.membership import add_voter
from simswarm.worlds.sim.network.faults import LinkFault
from simswarm.worlds.sim.world import World

RECOVERY_TIMEOUTS = 20
"""The time limit for recovery, in maximum election timeouts: this number of consecutive split votes
is practically impossible."""
STREAM_RECOVERY = 6 * SECOND
"""Added to this limit: until then, streams on cut links break (`sim/network/streams.py`)."""
SETTLE_TIMEOUTS, STABLE_TIMEOUTS = 2, 2
"""Maximum election timeouts until old faults have no effect, and for which the leader must last."""
_CHECK_INTERVAL = 50 * MILLISECOND
_HALF_LOST = LinkFault(loss=500_000)
_CONDITIONS = (
    "a leader is elected",
    "progress",
    "leadership transfers end",
    "joint configurations end",
    "members catch up",
    "learners are promoted",
    "no follower is stuck",
)
RECOVERY_RULES = (*_CONDITIONS, "a stable leader")


@dataclass(eq=False, repr=False)
class Recovery:
    """Checks that the core, the majority of members that was healed, recovers."""

    world: World
    plan: Plan
    clients: Clients
    operator: Operator
    core: tuple[str, ...]
    checks: Checks
    reference: Reference
    inside: bool = True
    """True to inspect the members' state; otherwise only answers to clients count."""

    @property
    def bound(self) -> int:
        """The time limit."""
        return RECOVERY_TIMEOUTS * self.plan.max_election_timeout * MILLISECOND + STREAM_RECOVERY

    def recover(self) -> None:
        """Wait for all conditions but a stable leader; raise `InvariantViolated` at the limit."""
        deadline = self.world.now + self.plan.longest_delay * MILLISECOND + self.bound
        probe = Probe(self.world, self.clients, self.core, Command(0, 1, "write", "probe", "x"))
        self.world.run(self.world.now + _CHECK_INTERVAL)
        self._wait(probe, deadline, 0, "the healing")

    def _wait(self, probe: Probe, deadline: int, next_request: int, since: str) -> None:
        """Run until all conditions hold. From `next_request` on, request the remaining changes of
        the membership once per election timeout."""
        world = self.world
        while unmet := self._first_unmet(probe):
            if world.now >= deadline:
                invariant, reason = unmet
                self.checks.count(invariant)
                raise InvariantViolated(
                    invariant, f"{reason} {self.bound // SECOND} s after {since}"
                )
            if probe.output is not None and world.now > next_request:
                next_request = world.now + self.clients.timeout
                self._request_changes()
            world.run(world.now + _CHECK_INTERVAL)
        self.checks.count(*self._checked_conditions())

    def _checked_conditions(self) -> list[str]:
        """Return the conditions that could have been unmet in this run."""
        if not self.inside:
            return ["progress"]
        configs = [config for _, config in self.reference.configs]
        applies = {
            "leadership transfers end": self.operator.has_asked_for_transfer,
            "joint configurations end": any(config.outgoing for config in configs),
            "learners are promoted": any(
                f"m{id}" in self.core for config in configs for id in config.learners
            ),
        }
        return [condition for condition in _CONDITIONS if applies.get(condition, True)]

    def _first_unmet(self, probe: Probe) -> tuple[str, str] | None:
        """Return the first condition that is not met, and the reason."""
        leader = self._node(leader_of(self.world))
        if leader is None and self.inside:
            return ("a leader is elected", "there is none")
        if probe.output is None:
            return ("progress", "no write commits")
        if leader is None or not self.inside:
            return None
        raft = leader.raw.raft
        group = [f"m{id}" for id in members.member_ids(raft.membership)]
        inside = [name for name in self.core if name in group]
        if raft.transferee:
            return (
                "leadership transfers end",
                f"m{raft.id} still hands over to m{raft.transferee}",
            )
        if raft.membership.outgoing:
            return ("joint configurations end", "the configuration is joint")
        if not self._have_same_state(inside):
            return ("members catch up", "members still differ")
        learners = [f"m{id}" for id in raft.membership.learners]
        if waiting := [name for name in inside if name in learners]:
            return ("learners are promoted", f"{waiting[0]} still has no vote")
        for name in inside:
            seen = raft.progress.get(raft_id(name))
            if name == f"m{raft.id}" or seen is None:
                continue
            if seen.state is not ProgressState.REPLICATE and seen.match < raft.last_index:
                return ("no follower is stuck", f"{name} is sent nothing")
        return None

    def _request_changes(self) -> None:
        """Request the changes that remain: promote learners, end a joint configuration."""
        leader = self._node(leader_of(self.world))
        if leader is None:
            return
        membership = leader.raw.raft.membership
        if membership.outgoing:
            if not membership.auto_leave:
                self.operator.change(members.LEAVE)
        elif learners := [id for id in membership.learners if f"m{id}" in self.core]:
            self.operator.change(add_voter(learners[0]))

    def _node(self, name: str) -> HuntNode | None:
        node = self.world.host(name).node if name else None
        return node if isinstance(node, HuntNode) else None

    def _have_same_state(self, names: Sequence[str]) -> bool:
        """Return True if these members are up and have applied the same entries, at least one."""
        nodes = [node for name in names if (node := self._node(name)) and node.registers.index]
        states = [(node.registers.index, node.registers.values) for node in nodes]
        return bool(states) and states.count(states[0]) == len(names)

    def write_with_loss(self) -> None:
        """Write once more while some messages get lost. The members must learn that the entry is
        committed, although no later entry follows it.

        Raises:
            InvariantViolated: a condition isn't met in time.
        """
        world, core = self.world, self.core
        probe = Probe(world, self.clients, core, Command(-1, 1, "write", "probe", "y"))
        lossy = world.set_link(core, core, _HALF_LOST)
        world.run(world.now + self.plan.tick * MILLISECOND)
        world.heal(lossy)
        # a change that was requested long ago may take effect only now
        self._wait(
            probe, world.now + self.bound, world.now + self.clients.timeout, "the last write"
        )

    def await_leader(self) -> None:
        """Wait until earlier faults have no effect, and the core follows one leader.

        Raises:
            InvariantViolated: there is none.
        """
        world = self.world
        world.run(world.now + SETTLE_TIMEOUTS * self.plan.max_election_timeout * MILLISECOND)
        until = world.now + self.bound
        self.checks.count("a leader is elected")
        while world.now < until:
            leader = self._node(leader_of(world))
            if leader is not None and all(self._follows(name, leader) for name in self.core):
                return
            world.run(world.now + _CHECK_INTERVAL)
        raise InvariantViolated("a leader is elected", "there is none that the whole core follows")

    def _follows(self, name: str, leader: HuntNode) -> bool:
        raft, node = leader.raw.raft, self._node(name)
        if raft_id(name) not in members.member_ids(raft.membership):
            return True
        return node is not None and (node.raw.raft.term, node.raw.raft.leader) == (
            raft.term,
            raft.id,
        )

    def stay_stable(self) -> None:
        """Check that an undisturbed leader stays. The caller has dropped the messages that earlier
        faults delayed (`Nemesis.drop_delayed_messages`).

        Raises:
            InvariantViolated: it doesn't.
        """
        window = STABLE_TIMEOUTS * self.plan.max_election_timeout * MILLISECOND
        self.checks.count("a stable leader")
        check_stable(self.world, self._leads, window)

    def _leads(self) -> tuple[str, int]:
        name = leader_of(self.world)
        node = self._node(name)
        return (name, 0) if node is None else (name, node.raw.raft.term)


def check_stable(world: World, leads: Callable[[], tuple[str, int]], window: int) -> None:
    """Let time pass, and check that the leader and its term stay the same.

    Raises:
        InvariantViolated: they have changed.
    """
    before = leads()
    world.run(world.now + window)
    after = leads()
    if before != after:
        message = f"{before[0] or 'nobody'} led term {before[1]}, then "
        message += f"{after[0] or 'nobody'} term {after[1]}, with nothing wrong in the core"
        raise InvariantViolated("a stable leader", message)


def read_all(world: World, clients: Clients, core: tuple[str, ...]) -> None:
    """Read every register that clients have used.

    Raises:
        InvariantViolated: a register can't be read.
    """
    keys = dict.fromkeys(str(operation.key) for operation in clients.history)
    probes = [
        Probe(world, clients, core, Command(-number, 1, "read", key))
        for number, key in enumerate(keys, 2)
    ]
    until = world.now + RECOVERY_TIMEOUTS * clients.timeout
    while world.now < until and any(probe.output is None for probe in probes):
        world.run(world.now + _CHECK_INTERVAL // 5)
    for probe in probes:
        if probe.output is None:
            raise InvariantViolated(
                "progress", f"{probe.command.key} can't be read after the healing"
            )


@dataclass(eq=False, repr=False)
class Probe:
    """A command that the core must execute: repeated at one member after another until it has."""

    world: World
    clients: Clients
    core: tuple[str, ...]
    command: Command
    output: Done | None = None

    def __post_init__(self) -> None:
        self._turn = 0
        self._required = self.clients.acknowledged
        self.clients.open[self.command.client] = (self.command, self.world.now)
        self._ask(0)

    def _ask(self, _: int) -> None:
        target = leader_of(self.world)
        if target not in self.core:
            self._turn += 1
            target = self.core[self._turn % len(self.core)]
        self.world.call(target, self.command, self.on_reply, self.clients.timeout)

    def on_reply(self, answer: object) -> None:
        """Record an answer, or ask again."""
        if isinstance(answer, Done):
            self.output = answer
            self.clients.check(self.command, answer, self._required)
            self.clients.done(self.command, answer)
        else:
            self.world.env.call_in(10 * MILLISECOND, self._ask, 0)
