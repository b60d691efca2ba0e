"""Replays the committed log beside the members: the state and the configuration after each entry.

    first member to apply entry i ──> Reference.apply ──> effect i     every later one must agree
    a snapshot at i               ──> state i                          every one must agree

Sessions and changes of the configuration are implemented a second time here, as simply as possible,
so that a mistake in the first implementation shows.

Invariants:
    I1. Entries come in order, each once.
    I2. Both halves of a joint configuration decide; an empty half restricts nothing.

Source: THESIS 4.1, 4.3, 6.3; raft-and-faults catalogue of invariants, I5, I14 and I16.
Not here: when it is asked (`oracles.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from simswarm.hunt.raft.kv_state_machine import FOR_EVER, OPEN, KVSnapshot
from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.register_commands import Command, decode_command, execute
from simswarm.swarm.base.effects import Effect, Input
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.raft import Entry, EntryKind
from simswarm.swarm.raft.membership import ChangeKind, ConfChange, Transition, decode_change
from simswarm.swarm.raft.messages import Membership
from simswarm.swarm.raft.sessions import Session, SessionSnapshot
from simswarm.worlds.sim.driver import Host

EntryEffect = tuple[str, str | None, object]
"""The effect of an entry: its register, the new value, and the output."""
NOTHING: EntryEffect = ("", None, None)
_encode = msgspec.msgpack.Encoder().encode


class Reference:
    """The state after all entries that were applied anywhere."""

    def __init__(self, founders: Sequence[int], session_life: int, *, snapshots: bool) -> None:
        self.effects: list[EntryEffect] = [NOTHING]
        """The effect of entry i."""
        self.configs: list[tuple[int, Membership]] = [(0, Membership(tuple(founders)))]
        """The configurations, each with the index from which it applies."""
        self.twice = ""
        """Describes a command that took effect twice; empty if there is none."""
        self.repeated = self.ended = 0
        """Commands that came again, and those of sessions that had ended."""
        self._values: dict[str, str] = {}
        self._sessions: dict[int, tuple[int, int, object]] = {}
        """(Used, number, output), the one used least recently first."""
        self._clock = 0
        self._life = session_life or FOR_EVER
        self._performed: dict[tuple[int, int], int] = {}
        """(Client, number) → the entry that took effect."""
        self._keep_images = snapshots
        self._snapshots: dict[int, bytes] = {}

    @property
    def index(self) -> int:
        """The last entry applied anywhere."""
        return len(self.effects) - 1

    @property
    def config(self) -> Membership:
        """The newest configuration."""
        return self.configs[-1][1]

    def config_at(self, index: int) -> Membership:
        """Return the configuration after an entry."""
        for since, config in reversed(self.configs):
            if since <= index:
                return config
        raise AssertionError("the founders belong to it from entry 0 on")

    def snapshot(self, index: int) -> bytes | None:
        """Return the content of a snapshot at an entry."""
        return self._snapshots.get(index)

    def apply(self, entry: Entry) -> None:
        """Apply an entry for the first time."""
        assert entry.index == len(self.effects)
        effect = NOTHING
        if entry.kind is not EntryKind.NORMAL:
            self._reconfigure(entry)
        elif entry.data:
            effect = self._command(entry.index, decode_command(entry.data))
        self.effects.append(effect)
        if self._keep_images:
            self._snapshots[entry.index] = self._encode_state(entry.index)

    def _reconfigure(self, entry: Entry) -> None:
        after = _changed(self.config, decode_change(entry.data))
        if after is not None:
            self.configs.append((entry.index, after))

    def _command(self, index: int, command: Command) -> EntryEffect:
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
            number, output = command.number, self._perform(index, command)
        else:
            self.repeated += 1
            if command.number < number:
                output = None
        kept = known if known is not None and command.number < number else (0, number, output)
        self._sessions[id] = (self._clock, kept[1], kept[2])
        return (command.key, self._values.get(command.key), output)

    def _perform(self, index: int, command: Command) -> object:
        if command.session or not self._life < FOR_EVER:
            self._once(index, command)
        return execute(self._values, command)

    def _once(self, index: int, command: Command) -> None:
        first = self._performed.setdefault((command.client, command.number), index)
        if first != index:
            what = f"command {command.number} of client {command.client}"
            self.twice = f"{what} took effect at entry {first} and at entry {index}"

    def _encode_state(self, index: int) -> bytes:
        sessions = tuple(
            Session(id, used, number, _encode(output) if number else b"")
            for id, (used, number, output) in self._sessions.items()
        )
        values = tuple(sorted(self._values.items()))
        return _encode(KVSnapshot(index, values, SessionSnapshot(self._clock, sessions)))


def _changed(before: Membership, change: ConfChange) -> Membership | None:
    """Return the configuration after a change; None if the change is invalid."""
    ids = [part.id for part in change.changes]
    if not ids:
        learners = sorted((*before.learners, *before.learners_next))
        return Membership(before.voters, (), tuple(learners)) if before.outgoing else None
    kinds = {part.id: part.kind for part in change.changes}
    voters = [id for id in before.voters if id not in ids]
    voters += [id for id in ids if kinds[id] is ChangeKind.ADD_VOTER]
    learners = [id for id in before.learners if id not in ids]
    learners += [id for id in ids if kinds[id] is ChangeKind.ADD_LEARNER]
    if before.outgoing or not voters or 0 in ids or len(kinds) < len(ids):
        return None
    voters.sort()
    learners.sort()
    moved = [id for id in (*voters, *before.voters) if (id in voters) != (id in before.voters)]
    if change.transition is Transition.AUTO and len(moved) <= 1:
        return Membership(tuple(voters), (), tuple(learners))
    return Membership(
        tuple(voters),
        before.voters,
        tuple(id for id in learners if id not in before.voters),
        tuple(id for id in learners if id in before.voters),
        change.transition is not Transition.JOINT_EXPLICIT,
    )


class MembershipTracker:
    """Follows only the configuration, for hunts in which clients alone judge."""

    def __init__(self, plan: Plan) -> None:
        founders = range(1, plan.members + 1)
        self.reference = Reference(founders, plan.session_life, snapshots=False)
        self.counters: dict[str, int] = {"elections": 0, "commits": 0}

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Do nothing."""

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        """Follow what is applied."""
        node, reference = host.node, self.reference
        if isinstance(node, HuntNode):
            for applied in node.applied:
                if applied.entry.index == len(reference.effects):
                    reference.apply(applied.entry)
            self.counters["commits"] = reference.index

    def on_record(self, record: TraceRecord) -> None:
        """Count elections."""
        if record.kind == "raft.role" and ("role", "leader") in record.fields:
            self.counters["elections"] += 1

    def on_crash(self, host: Host) -> None:
        """Do nothing."""
