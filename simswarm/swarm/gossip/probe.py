"""SWIM failure detection: one member probes another with direct and indirect pings.

    0 s      ping ──────────────────────────────> target ── ack ──> alive
    0.5 s    no ack: three members are asked to ping it, too, and it is pinged over TCP
    1 s      no ack and no connection: it is suspected

The 1 s deadline grows with the prober's local health score. A relay that gets no ack sends a nack.
A missing nack suggests that the prober itself has a problem, and so worsens its health score.

Source: SWIM, 3.1; Lifeguard, IV.A (local health) and IV.C (buddy system); hashicorp/memberlist
v0.4.0 state.go (probeNode).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeAlias

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.gossip.memberlist import Member, MemberList, MemberState, Suspect
from simswarm.swarm.gossip.timing import PROBE_TIMEOUT

_FIRST_PROTOCOL_WITH_NACKS = 4
"""The first version of the protocol with nacks."""


class Ping(Value, frozen=True, tag=7):
    """A request for an ack from `target`. With `is_stream`, both ping and ack use TCP."""

    sequence: int
    target: str
    is_stream: bool = False


class IndirectPing(Value, frozen=True, tag=8):
    """A request for a relay to ping the target; if `wants_nack` is set, it reports timeouts."""

    sequence: int
    target: str
    wants_nack: bool


class Ack(Value, frozen=True, tag=9):
    """The response to a ping, sent by the target or forwarded by a relay."""

    sequence: int
    is_stream: bool = False


class Nack(Value, frozen=True, tag=10):
    """A relay's notice to the prober that the target didn't respond to the relayed ping."""

    sequence: int


ProbeMessage: TypeAlias = Ping | IndirectPing | Suspect
SendProbe: TypeAlias = Callable[[Member, ProbeMessage], None]
"""A callback that sends a probe message to a member."""


class Probe:
    """A SWIM probe of one member: a direct ping, then indirect pings, then suspicion.

    Attributes:
        deadline: The time in nanoseconds at which `on_deadline` must be called, or None if the
            probe has finished.
    """

    __slots__ = (
        "_entropy",
        "_expected_nacks",
        "_final_deadline",
        "_incarnation",
        "_is_reachable",
        "_members",
        "_nacks",
        "_send",
        "_target",
        "deadline",
        "sequence",
    )

    def __init__(
        self,
        members: MemberList,
        target: Member,
        sequence: int,
        entropy: Entropy,
        send: SendProbe,
        now: Instant,
    ) -> None:
        """Start a probe by sending the direct ping.

        Args:
            members: The prober's membership list, which the probe updates with its result.
            target: The member to probe.
            sequence: The sequence number that identifies this probe.
            entropy: The source of randomness for choosing relays.
            send: A callback `send(member, message)` that transmits a message.
            now: The current time in nanoseconds.
        """
        self.sequence = sequence
        """The probe's sequence number, which acks and nacks echo."""
        self._target = target
        self._members = members
        self._entropy = entropy
        self._send = send
        self._incarnation = target.incarnation
        self._final_deadline = now + members.health.probe_interval
        self._expected_nacks = self._nacks = 0
        self._is_reachable = False
        self.deadline: Instant | None = now + PROBE_TIMEOUT
        send(target, Ping(sequence, target.name))
        if target.state is not MemberState.ALIVE and members.tuning.buddy_system:
            # Lifeguard's buddy system: notify the target, so that it can refute the suspicion.
            send(target, Suspect(target.name, target.incarnation, members.name))

    def on_ack(self) -> None:
        """Finish the probe successfully, after an ack from the target or a relay."""
        if self.deadline is not None:
            self.deadline = None
            self._members.health.change(-1)

    def on_nack(self) -> None:
        """Handle a nack: the relay got no ack either."""
        self._nacks += 1

    def on_stream_ack(self) -> None:
        """Record an ack over TCP, which makes the probe succeed at its final deadline."""
        self._is_reachable = True

    def on_deadline(self, now: Instant) -> None:
        """Send the indirect pings at the first deadline, and finish the probe at the final one.

        Args:
            now: The current time in nanoseconds, at or after `deadline`.
        """
        if self.deadline != self._final_deadline:
            self.deadline = self._final_deadline
            self._send_indirect_pings()  # even if the probe is too late for any ack to count
        if now < self._final_deadline:
            return
        if self._is_reachable:
            self.on_ack()
        else:
            self.deadline = None
            expected = self._expected_nacks
            # Each missing nack counts against local health; without relays, the failure does.
            penalty = max(expected - self._nacks, 0) if expected else 1
            self._members.health.change(penalty)
            self._members.on_suspect(
                Suspect(self._target.name, self._incarnation, self._members.name), now
            )

    def _send_indirect_pings(self) -> None:
        excluded = (self._members.name, self._target.name)
        relays = choose_random_members(
            self._entropy,
            self._members.probe_order,
            self._members.tuning.indirect_checks,
            lambda member: member.state is MemberState.ALIVE and member.name not in excluded,
        )
        for relay in relays:
            wants_nack = relay.protocol >= _FIRST_PROTOCOL_WITH_NACKS
            if wants_nack:
                self._expected_nacks += 1
            self._send(relay, IndirectPing(self.sequence, self._target.name, wants_nack))
        self._send(self._target, Ping(self.sequence, self._target.name, is_stream=True))


def choose_random_members(
    entropy: Entropy, members: list[Member], count: int, is_suitable: Callable[[Member], bool]
) -> list[Member]:
    """Return up to `count` distinct random members that satisfy `is_suitable`.

    As in memberlist, there are no more draws than three times the number of members, so that in
    small groups a suitable one can be missed.
    """
    drawn: list[Member] = []
    for _ in range(3 * len(members)):
        if len(drawn) == count:
            break
        member = entropy.choice(members)
        if member not in drawn and is_suitable(member):
            drawn.append(member)
    return drawn
