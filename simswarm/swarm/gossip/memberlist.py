"""The members of a gossip group, as one of them sees them (SWIM with the rules of Lifeguard).

        alive, higher incarnation
      ┌────────────────────────────┐
      v                            │
    alive ──> suspect ──> dead ────┘        left: dead by its own word
               suspicion times out

Only a member itself raises its incarnation: it refutes a false suspicion by an alive message with a
higher one. Of two messages with the same incarnation, dead beats suspect, and suspect beats alive.

Invariants:
    I1. A member never believes that it is itself suspect or dead, unless it has left.
    I2. A member that is told that another is dead by an exchange of state suspects it first, so
        that it can still refute.

Source: A. Das, I. Gupta, A. Motivala, SWIM (2002), 4.2; hashicorp/memberlist v0.4.0 state.go.
Not here: finding out who is dead (`probe`).
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import IntEnum
from typing import Protocol, TypeAlias

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.gossip.broadcasts import BroadcastQueue
from simswarm.swarm.gossip.timing import DEAD_GOSSIP_TIME, DOCKER, Health, Suspicion, Tuning

PROTOCOL = 5
"""The newest version of the protocol that members of today speak."""


class MemberState(IntEnum):
    """The state of a member, as another member sees it."""

    ALIVE = 0
    SUSPECT = 1
    DEAD = 2
    LEFT = 3


_ALIVE, _SUSPECT, _DEAD, _LEFT = MemberState


class Alive(Value, frozen=True, tag=1):
    """The member is alive, and reachable at this address."""

    member: str
    address: str
    incarnation: int
    protocol: int = PROTOCOL


class Suspect(Value, frozen=True, tag=2):
    """`accuser` got no answer from the member."""

    member: str
    incarnation: int
    accuser: str


class Dead(Value, frozen=True, tag=3):
    """`accuser` has declared the member dead; if it is the member itself, it has left."""

    member: str
    incarnation: int
    accuser: str


MemberMessage: TypeAlias = Alive | Suspect | Dead


class MemberRecord(Value, frozen=True):
    """A member's state, as members exchange it."""

    member: str
    address: str
    incarnation: int
    state: MemberState
    protocol: int = PROTOCOL


@dataclass(slots=True, eq=False)
class Member:
    """A member and its state."""

    name: str
    address: str
    protocol: int = PROTOCOL
    incarnation: int = 0
    state: MemberState = _DEAD
    changed: Instant | None = None
    """The time of the last change of state; None: never alive."""

    @property
    def is_gone(self) -> bool:
        """True if the member is dead or has left."""
        return self.state >= _DEAD


class MemberObserver(Protocol):
    """Follows members as they come and go."""

    def on_member(self, member: Member, *, was_gone: bool) -> None:
        """Handle a change of a member's state. `was_gone`: it was unknown, dead or had left."""


class MemberList:
    """The members that one member knows, itself included."""

    def __init__(
        self,
        name: str,
        address: str,
        entropy: Entropy,
        observer: MemberObserver,
        now: Instant,
        tuning: Tuning = DOCKER,
    ) -> None:
        self.name, self.tuning = name, tuning
        self.members: dict[str, Member] = {}
        self.probe_order: list[Member] = []
        """All members in the order in which they are probed."""
        self.health = Health(tuning.max_health_score)
        self.broadcasts: BroadcastQueue[MemberMessage] = BroadcastQueue(is_named=True)
        """Messages about members that wait to be gossiped."""
        self.has_left = False
        self.deadline: Instant | None = None
        """The time at which the next suspicion expires."""
        self._entropy = entropy
        self._observer = observer
        self._suspicions: dict[str, Suspicion] = {}
        self._own_incarnation = 1
        self._position = 0
        """The position in `probe_order` of the next member to probe."""
        self._admit(Alive(name, address, 1), now)

    def receive(self, message: MemberMessage, now: Instant) -> None:
        """Handle a gossiped message."""
        match message:
            case Alive():
                self.on_alive(message, now)
            case Suspect():
                self.on_suspect(message, now)
            case Dead():
                self.on_dead(message, now)

    def merge(self, records: Iterable[MemberRecord], now: Instant) -> None:
        """Handle the state of another member, which was exchanged for our own."""
        for record in records:
            name, incarnation = record.member, record.incarnation
            if record.state is _ALIVE:
                known = self.members.get(name)
                if known is None or known.state is _LEFT or known.incarnation < incarnation:
                    self.on_alive(Alive(name, record.address, incarnation, record.protocol), now)
            elif record.state is _LEFT:
                self.on_dead(Dead(name, incarnation, name), now)
            else:
                self.on_suspect(Suspect(name, incarnation, self.name), now)

    def assume_alive(self, members: Iterable[Alive], now: Instant) -> None:
        """Add the members of a group that has been quiet for long; nothing is left to gossip."""
        for alive in members:
            if alive.member not in self.members:
                member = self._add(alive)
                member.incarnation, member.state, member.changed = alive.incarnation, _ALIVE, now
                self._observer.on_member(member, was_gone=True)
        self.broadcasts = BroadcastQueue(is_named=True)
        self.start_probe_round(now)

    def records(self) -> tuple[MemberRecord, ...]:
        """Return the state of all members, for an exchange."""
        return tuple(
            MemberRecord(one.name, one.address, one.incarnation, one.state, one.protocol)
            for one in self.probe_order
        )

    def on_alive(self, message: Alive, now: Instant) -> None:
        """Handle the news that a member is alive."""
        member = self.members.get(message.member)
        if member and message.incarnation <= member.incarnation and member.state is not _LEFT:
            return  # Most messages are repeats.
        is_self = message.member == self.name
        if is_self and self.has_left:
            return
        if member is None:
            member = self._add(message)
        elif member.address != message.address and member.state is not _LEFT:
            return  # two members have this name
        has_moved = member.address != message.address
        if is_self:
            if message.incarnation > member.incarnation:
                self._refute(member, message.incarnation)
        elif message.incarnation > member.incarnation or has_moved:
            self._admit(message, now)

    def on_suspect(self, message: Suspect, now: Instant) -> None:
        """Handle the news that a member doesn't answer."""
        member = self.members.get(message.member)
        if member is None or message.incarnation < member.incarnation:
            return
        suspicion = self._suspicions.get(message.member)
        if suspicion is not None:
            if suspicion.confirm(message.accuser):
                self._broadcast(message)
                self._update_deadline()
        elif member.state is not _ALIVE:
            return
        elif message.member == self.name:
            self._refute(member, message.incarnation)
        else:
            self._broadcast(message)
            self._suspicions[member.name] = Suspicion(
                message.accuser, len(self.members), now, self.tuning
            )
            self._update_deadline()
            member.incarnation, member.state, member.changed = message.incarnation, _SUSPECT, now
            self._observer.on_member(member, was_gone=False)

    def on_dead(self, message: Dead, now: Instant) -> None:
        """Handle the news that a member is dead or has left."""
        member = self.members.get(message.member)
        if member is None or message.incarnation < member.incarnation:
            return
        if member.state >= _DEAD:
            return
        self._end_suspicion(message.member)
        if message.member == self.name and not self.has_left:
            self._refute(member, message.incarnation)
            return
        self._broadcast(message)
        has_left = message.accuser == message.member
        member.incarnation, member.changed = message.incarnation, now
        member.state = _LEFT if has_left else _DEAD
        self._observer.on_member(member, was_gone=False)

    def expire(self, now: Instant) -> None:
        """Declare the members dead whose suspicion has timed out."""
        if self.deadline is None or now < self.deadline:
            return
        due = [name for name, one in self._suspicions.items() if one.deadline <= now]
        for name in sorted(due, key=lambda name: self._suspicions[name].deadline):
            self.on_dead(Dead(name, self.members[name].incarnation, self.name), now)

    def leave(self, now: Instant) -> None:
        """Tell the others that this member leaves."""
        if not self.has_left:
            self.has_left = True
            self.on_dead(Dead(self.name, self.members[self.name].incarnation, self.name), now)

    def start_probe_round(self, now: Instant) -> None:
        """Forget members that have been dead for long, and shuffle the others."""
        for member in list(self.members.values()):
            changed = member.changed
            if member.is_gone and (changed is None or now - changed > DEAD_GOSSIP_TIME):
                del self.members[member.name]
        self.probe_order = list(self.members.values())
        self._entropy.shuffle(self.probe_order)

    def next_to_probe(self, now: Instant) -> Member | None:
        """Return the next member to probe; after the last one a new round begins."""
        if not self.tuning.probes_in_rounds:
            others = [one for one in self.probe_order if one.name != self.name and not one.is_gone]
            return self._entropy.choice(others) if others else None
        for _ in range(len(self.probe_order) + 1):
            if self._position >= len(self.probe_order):
                self.start_probe_round(now)
                self._position = 0
                continue
            member = self.probe_order[self._position]
            self._position += 1
            if member.name != self.name and not member.is_gone:
                return member
        return None

    def _add(self, message: Alive) -> Member:
        member = Member(message.member, message.address, message.protocol)
        self.members[member.name] = member
        self.probe_order.append(member)
        other = self._entropy.integer(0, max(len(self.probe_order) - 2, 0))
        order = self.probe_order
        order[other], order[-1] = order[-1], order[other]
        return member

    def _admit(self, message: Alive, now: Instant) -> None:
        """Take a member's word that it is alive."""
        member = self.members.get(message.member) or self._add(message)
        self._end_suspicion(message.member)
        self._broadcast(message)
        was_gone = member.is_gone
        member.address, member.protocol = message.address, message.protocol
        member.incarnation = message.incarnation
        if member.state is not _ALIVE:
            member.state, member.changed = _ALIVE, now
            self._observer.on_member(member, was_gone=was_gone)

    def _end_suspicion(self, name: str) -> None:
        if self._suspicions.pop(name, None) is not None:
            self._update_deadline()

    def _update_deadline(self) -> None:
        deadlines = [suspicion.deadline for suspicion in self._suspicions.values()]
        self.deadline = min(deadlines, default=None)

    def _refute(self, me: Member, accused: int) -> None:
        """Contradict a message about this member by a higher incarnation."""
        self._own_incarnation = max(self._own_incarnation, accused) + 1
        me.incarnation = self._own_incarnation
        self.health.change(1)
        alive = Alive(me.name, me.address, me.incarnation, me.protocol)
        # memberlist files it under the address: the first refutation doesn't replace an older alive
        # message that is still queued.
        self.broadcasts.add(alive, message_size(alive), me.address)

    def _broadcast(self, message: MemberMessage) -> None:
        self.broadcasts.add(message, message_size(message), message.member)


def message_size(message: MemberMessage) -> int:
    """Return the length of the message in bytes (msgpack, as memberlist encodes it)."""
    if isinstance(message, Alive):
        return 68 + len(message.member)
    return 28 + len(message.member) + len(message.accuser)
