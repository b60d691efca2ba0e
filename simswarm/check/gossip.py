"""Checks each step of gossiping nodes against the rules of SWIM, Lifeguard and NetworkDB.

The checks compare a node's members and entries before and after a step with the received message.
They hold under any fault, and allow Docker's deviations from the papers
(`docs/explanation/gossip.md`). Their cost grows with the tables, so only the first `FOLLOWED` nodes
are checked.

Not here: that all tables agree in the end (`runner/outcome/network/`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import NamedTuple

from simswarm.check.invariant import Announce, Invariant, stop
from simswarm.swarm.base.effects import Channel, Deliver, Effect, Input, Observe, Send
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.base.values import Value
from simswarm.swarm.gossip.agent import GossipAgent, Packet, StateExchange
from simswarm.swarm.gossip.keyring import NO_KEY, KeyTag
from simswarm.swarm.gossip.memberlist import Alive, Dead, MemberMessage, MemberState, Suspect
from simswarm.swarm.gossip.networkdb import (
    SWEEP_PERIOD,
    Attachment,
    BulkSync,
    Change,
    Entry,
    Key,
    NetworkDB,
    NetworkEvent,
    NodeState,
    TableEvent,
)
from simswarm.swarm.gossip.probe import Ack
from simswarm.swarm.node.node import Node
from simswarm.swarm.wire import codec
from simswarm.worlds.sim.driver import Host

FOLLOWED = 8
PRECEDENCE = "newer news of a member wins"
REFUTATION = "accused members refute"
SUSPICION = "suspicions last long enough"
PEERS = "peers follow members and networks"
NEWEST = "the newest entry wins"
TOMBSTONES = "tombstones last as long as their owner says"
RETRANSMITS = "gossip is repeated a limited number of times"
_GOSSIP = codec.tags(Packet, StateExchange, BulkSync)
_ALIVE, _SUSPECT, _DEAD, _ = MemberState
_NEWS = (Alive, Suspect, Dead)

_View = tuple[int, MemberState]
"""A member's incarnation and state; of two views the greater one is newer."""


class _Content(Value, frozen=True):
    """The parts of a gossip message."""

    key: KeyTag
    parts: Sequence[object]
    kinds: frozenset[type]
    events: Sequence[tuple[Key, TableEvent]]


_NOTHING = _Content(NO_KEY, (), frozenset(), ())


class _Suspected(NamedTuple):
    since: Instant
    group_size: int


@dataclass(slots=True, eq=False)
class _Followed:
    """A node, and its state before the present step."""

    name: str
    agent: GossipAgent
    members: dict[str, _View] = field(default_factory=dict)
    entries: dict[Key, Entry] = field(default_factory=dict)
    networks: dict[str, Attachment] = field(default_factory=dict)
    """Its own attachments when `entries` last changed. Each join makes a new object."""
    suspected: dict[str, _Suspected] = field(default_factory=dict)
    """Suspicions that this node raised itself, and that no other node has confirmed."""
    sent: Counter[Key] = field(default_factory=Counter)
    """The number of ticks at which the present version of an entry was gossiped."""


class GossipMonitor:
    """Observes a world for the invariants of gossip."""

    def __init__(
        self, clock: Callable[[], Instant], world_time: Callable[[], Instant], announce: Announce
    ) -> None:
        """`clock` counts from the time at which the swarm was up, `world_time` is the kernel's."""
        names = (PRECEDENCE, REFUTATION, SUSPICION, PEERS, NEWEST, TOMBSTONES, RETRANSMITS)
        self._rules = {name: Invariant(name, clock) for name in names}
        self.invariants = tuple(self._rules.values())
        for invariant in self.invariants:
            invariant.announce = announce
        self._world_time = world_time
        self._nodes: dict[str, _Followed] = {}

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Do nothing: a new gossip agent is noticed at its first step."""

    def on_record(self, record: TraceRecord) -> None:
        """Do nothing: steps show everything."""

    def on_crash(self, host: Host) -> None:
        """Forget a node's state."""
        self._nodes.pop(host.name, None)

    def on_step(self, host: Host, given: Input, effects: list[Effect]) -> None:
        """Check a step of a node."""
        networks = host.node.lifecycle.networks if isinstance(host.node, Node) else None
        if networks is None or host.port.index >= FOLLOWED or self.invariants[0].stopped:
            return
        node = self._nodes.get(host.name)
        if node is None or node.agent is not networks.gossip:
            node = self._nodes[host.name] = _Followed(host.name, networks.gossip)
        try:
            received = _received(node.agent, given, effects)
            self._check_members(node, received, host)
            self._check_entries(node, received)
            self._check_sent(node, effects)
        except Exception as error:
            stop(self.invariants, error)

    def _require(self, rule: str, holds: bool, message: str, *values: object) -> None:
        invariant = self._rules[rule]
        invariant.checked += 1
        if not holds:
            invariant.fail(message.format(*values))

    # ── members ──────────────────────────────────────────────────────────────────────────────

    def _check_members(self, node: _Followed, received: _Content, host: Host) -> None:
        members = node.agent.members.members
        after = {name: (member.incarnation, member.state) for name, member in members.items()}
        parts, kinds = received.parts, received.kinds
        if not kinds.isdisjoint(_NEWS):
            news = [part for part in parts if isinstance(part, _NEWS)]
            for message in news:
                node.suspected.pop(message.member, None)
            if Ack not in kinds:  # An ack starts the next probe, which may change members, too.
                self._check_news(node, news, after)
        has_changed = after != node.members
        if has_changed:
            now = host.clock.now(self._world_time()).mono
            self._check_suspicions(node, after, now, by_timer=not parts)
        if has_changed or NetworkEvent in kinds:
            self._check_peers(node, parts)
        node.members = after

    def _check_news(
        self, node: _Followed, news: Sequence[MemberMessage], after: Mapping[str, _View]
    ) -> None:
        expected = dict(node.members)
        for message in news:
            name = message.member
            if name == node.agent.name:
                refuted = after[name][1] is _ALIVE and after[name][0] > message.incarnation
                text = "{} doesn't refute {}"
                self._require(
                    REFUTATION, refuted or type(message) is Alive, text, node.name, message
                )
            elif (view := _apply(expected.get(name), message)) is not None:
                expected[name] = view
                holds = name in after and after[name] >= view
                self._require(PRECEDENCE, holds, "{} hasn't stored {}", node.name, message)

    def _check_suspicions(
        self, node: _Followed, after: Mapping[str, _View], now: Instant, *, by_timer: bool
    ) -> None:
        """Check that a node's own suspicion, if unconfirmed, lasts the longest time."""
        members = node.agent.members
        for name, view in after.items():
            if view == node.members.get(name):
                continue
            suspected = node.suspected.pop(name, None)
            if by_timer and view[1] is _SUSPECT:
                node.suspected[name] = _Suspected(now, len(after))
            elif by_timer and view[1] is _DEAD and suspected is not None:
                least = members.tuning.suspicion_multiplier
                if suspected.group_size >= least:  # There are enough members to confirm it.
                    least *= members.tuning.max_suspicion_multiplier
                lasted, subject = (now - suspected.since) / SECOND, members.members[name].address
                text = "{} alone suspected {}, and declares it dead after {:.1f} s instead of {} s"
                self._require(SUSPICION, lasted >= least, text, node.name, subject, lasted, least)

    def _check_peers(self, node: _Followed, received: Sequence[object]) -> None:
        db = node.agent.db
        for name, member in node.agent.members.members.items():
            wrong = NodeState.ACTIVE if member.is_gone else NodeState.FAILED
            holds = name not in db.nodes or db.nodes[name].state is not wrong
            text = "{} has {} as {.name} in its member list, but as {.name} in NetworkDB"
            self._require(PEERS, holds, text, node.name, member.address, member.state, wrong)
        for event in received:
            if type(event) is not NetworkEvent or event.node == db.name:
                continue
            is_attached = _is_attached(db, event.node, event.network)
            holds = is_attached == (event.node in db.peers.get(event.network, ()))
            if _is_active(db, event.node) and not event.leaves:
                known = db.attachments.get(event.node, {}).get(event.network)
                holds = holds and known is not None and known.time >= event.time
            self._require(PEERS, holds, "the peers of {} don't follow {}", node.name, event)

    # ── entries ──────────────────────────────────────────────────────────────────────────────

    def _check_entries(self, node: _Followed, received: _Content) -> None:
        db = node.agent.db
        events = dict(received.events)
        for place, event in events.items():
            entry = db.entries.get(place)
            if entry is None:
                # It may have been stored and queued, and then removed with its owner's death.
                node.sent[place] = 0
            if event.change is Change.DELETE if entry is None else entry.time >= event.time:
                continue
            is_peer = event.owner != db.name and _is_attached(db, event.owner, place.network)
            may_ignore = not is_peer or not _is_attached(db, db.name, place.network)
            self._require(NEWEST, may_ignore, "{} ignores a change of {}", node.name, place)
        if db.entries == node.entries:
            return
        for place, entry in db.entries.items():
            if entry is not node.entries.get(place):
                self._check_change(node, place, entry, events.get(place))
        networks = dict(db.attachments.get(db.name, {}))
        for place, entry in node.entries.items():
            # Within one message an owner may die, which removes its entries, and come back.
            if entry.is_deleted and place not in db.entries and not received.parts:
                # For a new address a node leaves a network and joins it again, in one step.
                has_stayed = networks.get(place.network) is node.networks.get(place.network)
                is_member = has_stayed and _is_attached(db, db.name, place.network)
                is_needed = is_member and _is_active(db, entry.owner)
                holds = not is_needed or entry.remaining <= SWEEP_PERIOD + SECOND
                text = "{} removes the tombstone of {} {} s early"
                self._require(TOMBSTONES, holds, text, node.name, place, entry.remaining // SECOND)
        node.entries, node.networks = dict(db.entries), networks

    def _check_change(
        self, node: _Followed, place: Key, entry: Entry, event: TableEvent | None
    ) -> None:
        before = node.entries.get(place)
        is_same_version = before is not None and before.time == entry.time
        if entry.owner == node.agent.name or not is_same_version:
            node.sent[place] = 0
        if entry.owner == node.agent.name or is_same_version:
            return
        was_sent = event is not None and (event.owner, event.time) == (entry.owner, entry.time)
        is_newer = before is None or entry.time > before.time
        text = "{} stores {} with time {}, which is older than before, or not its owner's"
        self._require(NEWEST, was_sent and is_newer, text, node.name, place, entry.time)
        if event is not None and event.residual:
            kept, text = (
                entry.remaining // SECOND,
                "{} keeps the tombstone of {} for {} s, not {} s",
            )
            holds = kept == event.residual
            self._require(TOMBSTONES, holds, text, node.name, place, kept, event.residual)

    def _check_sent(self, node: _Followed, effects: Sequence[Effect]) -> None:
        frames: list[bytes] = []  # One tick sends the same packet to several peers.
        for effect in effects:
            if (
                type(effect) is Send
                and effect.channel is Channel.GOSSIP
                and effect.frame not in frames
            ):
                frames.append(effect.frame)
                if events := _read(node.agent, effect.frame).events:
                    self._count_sent(node, events)

    def _count_sent(self, node: _Followed, events: Sequence[tuple[Key, TableEvent]]) -> None:
        limit = 4 * len(str(len(node.agent.db.nodes)))  # 4 × ⌈log10(n + 1)⌉
        text = "{} gossips {} more than {} times"
        for place, _ in events:
            node.sent[place] = times = node.sent[place] + 1
            self._require(RETRANSMITS, times <= limit, text, node.name, place, limit)


def _received(agent: GossipAgent, given: Input, effects: Sequence[Effect]) -> _Content:
    """Return the parts of the gossip message that a step has handled."""
    if type(given) is not Deliver or codec.tag_of(given.frame) not in _GOSSIP:
        return _NOTHING
    if effects and type(effects[0]) is Observe and effects[0].kind.startswith("net."):
        return _NOTHING  # refused or malformed
    return _read(agent, given.frame)


def _read(agent: GossipAgent, frame: bytes) -> _Content:
    """Return the content of a message, if the agent can decrypt it."""
    content = _decode(frame)
    return content if agent.keys.can_read(content.key) else _NOTHING


@lru_cache(maxsize=256)
def _decode(frame: bytes) -> _Content:
    """Decode a message once for its sender and all its receivers."""
    message = codec.decode(frame)
    parts: Sequence[object]
    if type(message) is Packet:
        parts = message.parts
    elif type(message) is BulkSync:
        parts = message.entries
    elif type(message) is StateExchange:
        parts = (*message.members, *message.networks.attachments)
    else:
        return _NOTHING
    events = [
        (Key(part.network, part.table, part.key), part)
        for part in parts
        if type(part) is TableEvent
    ]
    return _Content(message.key, parts, frozenset(map(type, parts)), events)


def _apply(view: _View | None, message: MemberMessage) -> _View | None:
    """Return the view after a message (SWIM 4.2). As in memberlist, an accusation counts only if it
    changes the state."""
    if type(message) is Alive:
        return max(view or (0, _ALIVE), (message.incarnation, _ALIVE))
    state = _DEAD if type(message) is Dead else _SUSPECT
    if view is None or view[1] >= state:
        return view
    return max(view, (message.incarnation, state))


def _is_active(db: NetworkDB, node: str) -> bool:
    return node in db.nodes and db.nodes[node].state is NodeState.ACTIVE


def _is_attached(db: NetworkDB, node: str, network: str) -> bool:
    attachment = db.attachments.get(node, {}).get(network)
    return attachment is not None and not attachment.leaves
