"""A reference model that replays the committed log to compute the expected state after each entry.

    first member to apply entry i ──> ReferenceModel.apply ──> effect i   every later one must agree
    a snapshot at i               ──> state i                          every one must agree

Sessions and changes of the configuration are implemented a second time here, as simply as possible,
so that a mistake in the first implementation shows.

Invariants:
    I1. Entries come in order, each once.
    I2. A joint configuration needs a majority of both halves; an empty half is ignored.

Source: THESIS 4.1, 4.3, 6.3; raft-and-faults catalogue of invariants, I5, I14 and I16.
The members are compared with this model in `oracles.py`.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from simswarm.hunt.raft.kv_state_machine import NO_EXPIRY, OPEN, KVSnapshot
from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.violations import Checks
from simswarm.hunt.raft.watchdog import CHECK_EVERY, StepAndEventLimit
from simswarm.hunt.register_commands import Command, decode_command, execute
from simswarm.swarm.base.effects import Effect, Input
from simswarm.swarm.base.trace.consensus import RaftRoleChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.raft import Entry, EntryKind
from simswarm.swarm.raft.membership import ChangeKind, ConfChange, Transition, decode_change
from simswarm.swarm.raft.messages import Membership
from simswarm.swarm.raft.sessions import Session, SessionSnapshot
from simswarm.worlds.sim.driver import Host, Observer
from simswarm.worlds.sim.world import SimulatedWorld

EntryEffect = tuple[str, str | None, object]
"""The effect of an entry: its register, the new value, and the output."""
NOTHING: EntryEffect = ("", None, None)
_encode = msgspec.msgpack.Encoder().encode


class ReferenceModel:
    """A model of the state machine that records the expected state after each log entry."""

    def __init__(
        self, initial_members: Sequence[int], session_life: int, *, snapshots: bool
    ) -> None:
        self.effects: list[EntryEffect] = [NOTHING]
        """The effect of each entry, by log index."""
        self.configs: list[tuple[int, Membership]] = [(0, Membership(tuple(initial_members)))]
        """The configurations, each with the index from which it applies."""
        self.duplicate_effect = ""
        """Describes a command that took effect twice; empty if there is none."""
        self.first_effect: int | None = None
        """The index of the entry at which that command first took effect."""
        self.repeated = self.ended = 0
        """The numbers of duplicate commands, and of commands whose session had expired."""
        self._values: dict[str, str] = {}
        self._sessions: dict[int, tuple[int, int, object]] = {}
        """Session id → (time of last use, sequence number, output), in LRU order."""
        self._clock = 0
        self._life = session_life or NO_EXPIRY
        self._performed: dict[tuple[int, int], int] = {}
        """(Client, number) → the entry that took effect."""
        self._keeps_snapshots = snapshots
        self._snapshots: dict[int, bytes] = {}

    @property
    def index(self) -> int:
        """The index of the last entry that any member has applied."""
        return len(self.effects) - 1

    @property
    def config(self) -> Membership:
        """The newest configuration."""
        return self.configs[-1][1]

    def config_at(self, index: int) -> Membership:
        """Return the membership configuration in effect after the log entry at `index`."""
        for since, config in reversed(self.configs):
            if since <= index:
                return config
        raise AssertionError("the initial configuration must apply from index 0")

    def snapshot(self, index: int) -> bytes | None:
        """Return the expected snapshot data at a log index, or None if it wasn't recorded."""
        return self._snapshots.get(index)

    def apply(self, entry: Entry) -> None:
        """Apply a committed entry to the reference model, when the first member applies it."""
        assert entry.index == len(self.effects)
        effect = NOTHING
        if entry.kind is not EntryKind.NORMAL:
            self._apply_config_entry(entry)
        elif entry.data:
            effect = self._apply_command(entry.index, decode_command(entry.data))
        self.effects.append(effect)
        if self._keeps_snapshots:
            self._snapshots[entry.index] = self._encode_state(entry.index)

    def _apply_config_entry(self, entry: Entry) -> None:
        after = _apply_change(self.config, decode_change(entry.data))
        if after is not None:
            self.configs.append((entry.index, after))

    def _apply_command(self, index: int, command: Command) -> EntryEffect:
        self._clock = max(self._clock, command.stamp)
        for id, (used, _, _) in list(self._sessions.items()):
            if self._clock - used <= self._life:
                break
            del self._sessions[id]
        if command.op == OPEN:
            self._sessions[index] = (self._clock, 0, None)
            return (command.key, None, index)
        id = command.session or command.client
        known = self._sessions.pop(id, None)
        if known is None and command.session:
            self.ended += 1
            return (command.key, self._values.get(command.key), None)
        _, number, output = known or (0, 0, None)
        if command.number > number:
            number = command.number
            output = self._execute_command(index, command)
        else:
            self.repeated += 1
        self._sessions[id] = (self._clock, number, output)
        is_stale = command.number < number
        return (command.key, self._values.get(command.key), None if is_stale else output)

    def _execute_command(self, index: int, command: Command) -> object:
        if command.session or not self._life < NO_EXPIRY:
            self._check_exactly_once(index, command)
        return execute(self._values, command)

    def _check_exactly_once(self, index: int, command: Command) -> None:
        first = self._performed.setdefault((command.client, command.number), index)
        if first != index:
            what = f"command {command.number} of client {command.client}"
            self.duplicate_effect = f"{what} took effect at entry {first} and at entry {index}"
            self.first_effect = first

    def _encode_state(self, index: int) -> bytes:
        sessions = tuple(
            Session(id, used, number, _encode(output) if number else b"")
            for id, (used, number, output) in self._sessions.items()
        )
        values = tuple(sorted(self._values.items()))
        return _encode(KVSnapshot(index, values, SessionSnapshot(self._clock, sessions)))


def _apply_change(membership: Membership, change: ConfChange) -> Membership | None:
    """Return the configuration after a change; None if the change is invalid."""
    ids = [part.id for part in change.changes]
    if not ids:
        learners = sorted((*membership.learners, *membership.learners_next))
        return Membership(membership.voters, (), tuple(learners)) if membership.outgoing else None
    kinds = {part.id: part.kind for part in change.changes}
    voters = [id for id in membership.voters if id not in ids]
    voters += [id for id in ids if kinds[id] is ChangeKind.ADD_VOTER]
    learners = [id for id in membership.learners if id not in ids]
    learners += [id for id in ids if kinds[id] is ChangeKind.ADD_LEARNER]
    if membership.outgoing or not voters or 0 in ids or len(kinds) < len(ids):
        return None
    voters.sort()
    learners.sort()
    moved = [
        id for id in (*voters, *membership.voters) if (id in voters) != (id in membership.voters)
    ]
    if change.transition is Transition.AUTO and len(moved) <= 1:
        return Membership(tuple(voters), (), tuple(learners))
    return Membership(
        tuple(voters),
        membership.voters,
        tuple(id for id in learners if id not in membership.voters),
        tuple(id for id in learners if id in membership.voters),
        change.transition is not Transition.JOINT_EXPLICIT,
    )


class MembershipTracker(Observer):
    """An observer that tracks the committed membership in black-box runs, without checking it."""

    def __init__(self, plan: Plan, world: SimulatedWorld) -> None:
        initial_members = range(1, plan.members + 1)
        self.reference = ReferenceModel(initial_members, plan.session_life, snapshots=False)
        self._world = world
        self._work_limit = StepAndEventLimit(plan, world, Checks("no endless loop"))
        self.counters: dict[str, int] = {"elections": 0, "commits": 0}

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        """Apply the member's newly applied entries to the reference model."""
        node = host.node
        reference = self.reference
        if not self._world.steps % CHECK_EVERY:
            self._work_limit.check(self._world.steps, reference.index)
        if isinstance(node, HuntNode):
            for applied in node.applied:
                if applied.entry.index == len(reference.effects):
                    reference.apply(applied.entry)
            self.counters["commits"] = reference.index

    def on_record(self, record: TraceRecord) -> None:
        """Increment the election counter if the trace record reports a new leader."""
        if isinstance(record, RaftRoleChanged) and record.role == "leader":
            self.counters["elections"] += 1
