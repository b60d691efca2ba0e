"""One node's view of the membership of a gossip group (SWIM with the Lifeguard extensions).

        alive, higher incarnation
      ┌────────────────────────────┐
      v                            │
    alive ──> suspect ──> dead ────┘        left: the member declared itself dead
               suspicion times out

Only a member itself raises its incarnation: it refutes a false suspicion by an alive message with a
higher one. Of two messages with the same incarnation, dead beats suspect, and suspect beats alive.

Invariants:
    I1. A member never marks itself as suspect or dead, unless it has left.
    I2. A member that a state exchange reports as dead is only marked as suspect, so that it can
        still refute the report.

Source: A. Das, I. Gupta, A. Motivala, SWIM (2002), 4.2; hashicorp/memberlist v0.4.0 state.go.
Failure detection is implemented in `probe.py`.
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
"""The highest memberlist protocol version that current members support."""


class MemberState(IntEnum):
    """The state of a member, as another member sees it.

    Attributes:
        ALIVE: The member is considered healthy.
        SUSPECT: The member failed a probe, and is declared dead unless it refutes that in time.
        DEAD: The suspicion of the member timed out.
        LEFT: The member left the group gracefully.
    """

    ALIVE = 0
    SUSPECT = 1
    DEAD = 2
    LEFT = 3


_ALIVE, _SUSPECT, _DEAD, _LEFT = MemberState


class Alive(Value, frozen=True, tag=1):
    """A message stating that a member is alive and reachable at this address."""

    member: str
    address: str
    incarnation: int
    protocol: int = PROTOCOL


class Suspect(Value, frozen=True, tag=2):
    """A message stating that `accuser` suspects a member of having failed."""

    member: str
    incarnation: int
    accuser: str


class Dead(Value, frozen=True, tag=3):
    """A message in which `accuser` declares a member dead. A member that leaves accuses itself."""

    member: str
    incarnation: int
    accuser: str


MemberMessage: TypeAlias = Alive | Suspect | Dead


class MemberRecord(Value, frozen=True):
    """A member's state, as it is sent in a push/pull exchange."""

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
    """The time of the last state change, or None if the member has never been alive."""

    @property
    def is_gone(self) -> bool:
        """True if the member is dead or has left."""
        return self.state >= _DEAD


class MemberObserver(Protocol):
    """The callback interface for changes in group membership."""

    def on_member(self, member: Member, *, was_gone: bool) -> None:
        """Handle a change of a member's state.

        Args:
            member: The member, with its `name`, `address`, `incarnation` and new `state`.
            was_gone: True if the member was previously unknown, dead or had left.
        """


class MemberList:
    """One node's SWIM membership list, which includes the node itself.

    Attributes:
        name: The name of the local member.
        tuning: The settings of the failure detector.
        members: All known members, by name.
        health: The local health score (Lifeguard).
        has_left: True once `leave` has been called.
    """

    def __init__(
        self,
        name: str,
        address: str,
        entropy: Entropy,
        observer: MemberObserver,
        now: Instant,
        tuning: Tuning = DOCKER,
    ) -> None:
        """Create a list that contains only the local member.

        Args:
            name: The local member's unique name.
            address: The local member's address.
            entropy: The source of randomness for the probe order.
            observer: The observer that is notified of every state change.
            now: The current time in nanoseconds.
            tuning: The settings of the failure detector; Docker's by default.
        """
        self.name = name
        self.tuning = tuning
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
        self._position = 0
        """The position in `probe_order` of the next member to probe."""
        self._mark_alive(Alive(name, address, 1), now)

    def receive(self, message: MemberMessage, now: Instant) -> None:
        """Handle a gossiped membership message.

        Args:
            message: An `Alive`, `Suspect` or `Dead` message.
            now: The current time in nanoseconds.
        """
        match message:
            case Alive():
                self.on_alive(message, now)
            case Suspect():
                self.on_suspect(message, now)
            case Dead():
                self.on_dead(message, now)

    def merge(self, records: Iterable[MemberRecord], now: Instant) -> None:
        """Merge another node's membership list, received in a push/pull exchange.

        Args:
            records: The result of the other node's `records`.
            now: The current time in nanoseconds.
        """
        for record in records:
            name = record.member
            incarnation = record.incarnation
            if record.state is _ALIVE:
                known = self.members.get(name)
                if known is None or known.state is _LEFT or known.incarnation < incarnation:
                    self.on_alive(Alive(name, record.address, incarnation, record.protocol), now)
            elif record.state is _LEFT:
                self.on_dead(Dead(name, incarnation, name), now)
            else:
                self.on_suspect(Suspect(name, incarnation, self.name), now)

    def assume_alive(self, members: Iterable[Alive], now: Instant) -> None:
        """Add the members of an already converged group, and clear the broadcast queue.

        Args:
            members: An `Alive` message for each member. Known members are skipped.
            now: The current time in nanoseconds.
        """
        for alive in members:
            if alive.member not in self.members:
                member = self._add_member(alive)
                member.incarnation = alive.incarnation
                member.state = _ALIVE
                member.changed = now
                self._observer.on_member(member, was_gone=True)
        self.broadcasts = BroadcastQueue(is_named=True)
        self.start_probe_round(now)

    def records(self) -> tuple[MemberRecord, ...]:
        """Return the state of all members, to be sent in a push/pull exchange."""
        return tuple(
            MemberRecord(
                member.name, member.address, member.incarnation, member.state, member.protocol
            )
            for member in self.probe_order
        )

    def on_alive(self, message: Alive, now: Instant) -> None:
        """Handle a message that a member is alive.

        Args:
            message: The message. It is ignored if its incarnation is outdated.
            now: The current time in nanoseconds.
        """
        member = self.members.get(message.member)
        if member and message.incarnation <= member.incarnation and member.state is not _LEFT:
            return  # Most messages are repeats.
        is_self = message.member == self.name
        if is_self and self.has_left:
            return
        if member is None:
            member = self._add_member(message)
        elif member.address != message.address and member.state is not _LEFT:
            return  # Name conflict: a member at another address has the same name.
        has_moved = member.address != message.address
        if is_self:
            if message.incarnation > member.incarnation:
                self._refute_accusation(member, message.incarnation)
        elif message.incarnation > member.incarnation or has_moved:
            self._mark_alive(message, now)

    def on_suspect(self, message: Suspect, now: Instant) -> None:
        """Start or confirm the suspicion of a member, or refute it if it concerns this node.

        Args:
            message: The message. It is ignored if its incarnation is outdated.
            now: The current time in nanoseconds.
        """
        member = self.members.get(message.member)
        if member is None or message.incarnation < member.incarnation:
            return
        suspicion = self._suspicions.get(message.member)
        if suspicion is not None:
            if suspicion.confirm(message.accuser):
                self._queue_broadcast(message)
                self._update_suspicion_deadline()
        elif member.state is not _ALIVE:
            return
        elif message.member == self.name:
            self._refute_accusation(member, message.incarnation)
        else:
            self._queue_broadcast(message)
            self._suspicions[member.name] = Suspicion(
                message.accuser, len(self.members), now, self.tuning
            )
            self._update_suspicion_deadline()
            member.incarnation = message.incarnation
            member.state = _SUSPECT
            member.changed = now
            self._observer.on_member(member, was_gone=False)

    def on_dead(self, message: Dead, now: Instant) -> None:
        """Mark a member as dead or left, or refute the message if it wrongly concerns this node.

        Args:
            message: The message. It is ignored if its incarnation is outdated.
            now: The current time in nanoseconds.
        """
        member = self.members.get(message.member)
        if member is None or message.incarnation < member.incarnation:
            return
        if member.state >= _DEAD:
            return
        self._end_suspicion(message.member)
        if message.member == self.name and not self.has_left:
            self._refute_accusation(member, message.incarnation)
            return
        self._queue_broadcast(message)
        has_left = message.accuser == message.member
        member.incarnation = message.incarnation
        member.changed = now
        member.state = _LEFT if has_left else _DEAD
        self._observer.on_member(member, was_gone=False)

    def expire(self, now: Instant) -> None:
        """Declare dead all members whose suspicion has timed out.

        Args:
            now: The current time in nanoseconds.
        """
        if self.deadline is None or now < self.deadline:
            return
        due = [name for name, suspicion in self._suspicions.items() if suspicion.deadline <= now]
        for name in sorted(due, key=lambda name: self._suspicions[name].deadline):
            self.on_dead(Dead(name, self.members[name].incarnation, self.name), now)

    def leave(self, now: Instant) -> None:
        """Mark the local member as left, and queue a broadcast of its departure.

        Args:
            now: The current time in nanoseconds.
        """
        if not self.has_left:
            self.has_left = True
            self.on_dead(Dead(self.name, self.members[self.name].incarnation, self.name), now)

    def start_probe_round(self, now: Instant) -> None:
        """Remove members that died or left more than 30 s ago, and shuffle the probe order.

        Args:
            now: The current time in nanoseconds.
        """
        for member in list(self.members.values()):
            changed = member.changed
            if member.is_gone and (changed is None or now - changed > DEAD_GOSSIP_TIME):
                del self.members[member.name]
        self.probe_order = list(self.members.values())
        self._entropy.shuffle(self.probe_order)

    def next_to_probe(self, now: Instant) -> Member | None:
        """Return the next member to probe, or None if all other members are dead or have left.

        A new round begins after the last member in the probe order.

        Args:
            now: The current time in nanoseconds.
        """
        if not self.tuning.probes_in_rounds:
            others = [
                peer for peer in self.probe_order if peer.name != self.name and not peer.is_gone
            ]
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

    def _add_member(self, message: Alive) -> Member:
        member = Member(message.member, message.address, message.protocol)
        self.members[member.name] = member
        self.probe_order.append(member)
        # Like memberlist, swap the new member into a random position of the probe order.
        other = self._entropy.integer(0, max(len(self.probe_order) - 2, 0))
        order = self.probe_order
        order[other], order[-1] = order[-1], order[other]
        return member

    def _mark_alive(self, message: Alive, now: Instant) -> None:
        """Accept an `Alive` message: end any suspicion, rebroadcast it, and update the member."""
        member = self.members.get(message.member) or self._add_member(message)
        self._end_suspicion(message.member)
        self._queue_broadcast(message)
        was_gone = member.is_gone
        member.address = message.address
        member.protocol = message.protocol
        member.incarnation = message.incarnation
        if member.state is not _ALIVE:
            member.state = _ALIVE
            member.changed = now
            self._observer.on_member(member, was_gone=was_gone)

    def _end_suspicion(self, name: str) -> None:
        if self._suspicions.pop(name, None) is not None:
            self._update_suspicion_deadline()

    def _update_suspicion_deadline(self) -> None:
        deadlines = [suspicion.deadline for suspicion in self._suspicions.values()]
        self.deadline = min(deadlines, default=None)

    def _refute_accusation(self, me: Member, accused_incarnation: int) -> None:
        """Refute a message about the local member by broadcasting a higher incarnation."""
        me.incarnation = max(me.incarnation, accused_incarnation) + 1
        self.health.change(1)
        alive = Alive(me.name, me.address, me.incarnation, me.protocol)
        # memberlist keys a refutation by address instead of name, so the first refutation doesn't
        # replace an older alive message that is still queued.
        self.broadcasts.add(alive, compute_message_size(alive), me.address)

    def _queue_broadcast(self, message: MemberMessage) -> None:
        self.broadcasts.add(message, compute_message_size(message), message.member)


def compute_message_size(message: MemberMessage) -> int:
    """Return the length of the message in bytes (msgpack, as memberlist encodes it)."""
    if isinstance(message, Alive):
        return 68 + len(message.member)
    return 28 + len(message.member) + len(message.accuser)
