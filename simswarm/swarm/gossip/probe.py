"""One probe: a member finds out whether another one is alive.

    0 s      ping ──────────────────────────────> target ── ack ──> alive
    0.5 s    no ack: three members are asked to ping it, too, and it is pinged over TCP
    1 s      no ack and no connection: it is suspected

The 1 s is longer if the prober doubts its own health. A relay that gets no ack says so (nack). A
nack that is missing shows that the prober has trouble itself, and so worsens its health score.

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

_KNOWS_NACKS = 4
"""The first version of the protocol with nacks."""


class Ping(Value, frozen=True, tag=7):
    """Ask the member of this name for an ack. `is_stream`: over TCP, as the answer must be."""

    sequence: int
    target: str
    is_stream: bool = False


class IndirectPing(Value, frozen=True, tag=8):
    """Ask a relay to ping the target, and to send a nack if it gets no ack."""

    sequence: int
    target: str
    wants_nack: bool


class Ack(Value, frozen=True, tag=9):
    """Answer a ping, or pass on another member's answer."""

    sequence: int
    is_stream: bool = False


class Nack(Value, frozen=True, tag=10):
    """Tell a prober that its target hasn't answered the relay either."""

    sequence: int


ProbeMessage: TypeAlias = Ping | IndirectPing | Suspect
SendProbe: TypeAlias = Callable[[Member, ProbeMessage], None]
"""Sends a message to a member; those for the same member at the same time in one packet."""


class Probe:
    """One probe. `deadline` is the time of its next step; None: it has ended."""

    __slots__ = (
        "_entropy",
        "_expected_nacks",
        "_incarnation",
        "_is_reachable",
        "_list",
        "_nacks",
        "_send",
        "_suspected_at",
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
        self.sequence = sequence
        """The number of the probe, which acks and nacks repeat."""
        self._target = target
        self._list, self._entropy, self._send = members, entropy, send
        self._incarnation = target.incarnation
        self._suspected_at = now + members.health.probe_interval
        self._expected_nacks = self._nacks = 0
        self._is_reachable = False
        self.deadline: Instant | None = now + PROBE_TIMEOUT
        send(target, Ping(sequence, target.name))
        if target.state is not MemberState.ALIVE and members.tuning.buddy_system:
            # It can refute the suspicion at once.
            send(target, Suspect(target.name, target.incarnation, members.name))

    def on_ack(self) -> None:
        """Handle an ack, of the target or of a relay: the target is alive."""
        if self.deadline is not None:
            self.deadline = None
            self._list.health.change(-1)

    def on_nack(self) -> None:
        """Handle a nack: the relay got no ack either."""
        self._nacks += 1

    def on_stream_ack(self) -> None:
        """Handle an ack over TCP. It counts at the end, if no other has come."""
        self._is_reachable = True

    def on_deadline(self, now: Instant) -> None:
        """Ask others, or end the probe."""
        if self.deadline != self._suspected_at:
            self.deadline = self._suspected_at
            self._ask_others()  # even if the probe is so late that no answer can count
        if now < self._suspected_at:
            return
        if self._is_reachable:
            self.on_ack()
        else:
            self.deadline = None
            expected = self._expected_nacks
            self._list.health.change(max(expected - self._nacks, 0) if expected else 1)
            self._list.on_suspect(
                Suspect(self._target.name, self._incarnation, self._list.name), now
            )

    def _ask_others(self) -> None:
        excluded = (self._list.name, self._target.name)
        relays = random_members(
            self._entropy,
            self._list.probe_order,
            self._list.tuning.indirect_checks,
            lambda one: one.state is MemberState.ALIVE and one.name not in excluded,
        )
        for relay in relays:
            wants_nack = relay.protocol >= _KNOWS_NACKS
            self._expected_nacks += wants_nack
            self._send(relay, IndirectPing(self.sequence, self._target.name, wants_nack))
        self._send(self._target, Ping(self.sequence, self._target.name, is_stream=True))


def random_members(
    entropy: Entropy, members: list[Member], count: int, is_suitable: Callable[[Member], bool]
) -> list[Member]:
    """Draw up to `count` different members.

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
