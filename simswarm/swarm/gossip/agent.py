"""One node's part in gossip: it runs the member list and NetworkDB, and decides when to send.

    every 1 s      probe one member
    every 0.2 s    send waiting messages about members to 3 random members
                   send waiting table events of each network to 3 of its peers
    every 30 s     exchange the full state with a random member; sync the tables with a random peer
    every 1 s      try to reach a node that has failed

The owner passes on received messages, calls `on_time` at `next_deadline`, and gets messages
to send through `send`. Nothing is scheduled while there is nothing to say, so an idle node only
probes.

Source: hashicorp/memberlist v0.4.0 state.go, net.go; libnetwork networkdb/cluster.go.
Simplified: messages are handled in the order in which they arrive, and a node that joins a network
syncs with all its peers at once, not one after the other. A node that leaves tells all members
itself, instead of waiting until gossip has.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TypeAlias

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.gossip.broadcasts import BroadcastQueue
from simswarm.swarm.gossip.keyring import NO_KEY, KeyRing, KeyTag
from simswarm.swarm.gossip.memberlist import (
    Alive,
    Dead,
    Member,
    MemberList,
    MemberMessage,
    MemberObserver,
    MemberRecord,
    MemberState,
    Suspect,
    message_size,
)
from simswarm.swarm.gossip.networkdb import (
    NODE_SWEEP_PERIOD,
    SWEEP_PERIOD,
    BulkSync,
    NetworkDB,
    NetworkEvent,
    NetworkState,
    NodeEvent,
    NodeState,
    TableEvent,
    TableObserver,
)
from simswarm.swarm.gossip.probe import Ack, IndirectPing, Nack, Ping, Probe, random_members
from simswarm.swarm.gossip.timing import (
    DEAD_GOSSIP_TIME,
    DOCKER,
    GOSSIP_INTERVAL,
    NEVER,
    PROBE_INTERVAL,
    PROBE_TIMEOUT,
    PUSH_PULL_INTERVAL,
    Ticks,
    Tuning,
    push_pull_interval,
)

PACKET_BYTES = 1400
FAN_OUT = 3
"""Number of a network's peers that get its table events at each tick."""
SYNC_INTERVAL: Duration = 30 * SECOND
SYNC_TIMEOUT: Duration = 30 * SECOND
JOIN_TIMEOUT: Duration = 10 * SECOND
RETRY_INTERVAL: Duration = SECOND
REJOIN_INTERVAL: Duration = MINUTE
_PACKET_HEADER = 2 + 29
"""Bytes for the header of a packet with several messages, and for encryption."""
_MESSAGE_HEADER = 2
_USER_HEADER = 1
_PING_BYTES = 50
_TABLE_PACKET_HEADER, _TABLE_MESSAGE_HEADER = 5, 4

Part: TypeAlias = (
    Alive
    | Suspect
    | Dead
    | NodeEvent
    | NetworkEvent
    | TableEvent
    | Ping
    | IndirectPing
    | Ack
    | Nack
)


class Packet(Value, frozen=True, tag=37):
    """Messages that travel together. Without any, it refuses a stream that couldn't be read."""

    source: str
    """The name of the member that sent it."""
    parts: tuple[Part, ...]
    key: KeyTag = NO_KEY
    """The key that is needed to read it."""


class StateExchange(Value, frozen=True, tag=38):
    """The full state of a member. The receiver answers with its own, unless this is an answer."""

    source: str
    members: tuple[MemberRecord, ...]
    networks: NetworkState
    joins: bool = False
    """True if the sender joins the group, or joins it again."""
    is_reply: bool = False
    key: KeyTag = NO_KEY


GossipMessage: TypeAlias = Packet | StateExchange | BulkSync
Send: TypeAlias = Callable[[str, GossipMessage, bool], None]
"""Sends a message to an address; the last argument is True for a stream, False for a datagram."""


class GossipAgent:
    """A node's part in gossip."""

    def __init__(
        self,
        name: str,
        address: str,
        entropy: Entropy,
        now: Instant,
        *,
        send: Send,
        tables: TableObserver,
        members: MemberObserver | None = None,
        tuning: Tuning = DOCKER,
    ) -> None:
        """`tables` and `members` follow the changes that other nodes cause."""
        self.name, self._address = name, address
        self._transmit, self._entropy, self._observer = send, entropy, members
        self.keys = KeyRing()
        self.db = NetworkDB(name, address, tables)
        self.members = MemberList(name, address, entropy.fork("members"), self, now, tuning)
        self._sequence = 0
        self._probe: Probe | None = None
        self._relayed: dict[int, tuple[str, int, Instant | None]] = {}
        """Pings for other members: address and sequence of the prober, and the time of the nack."""
        self._bootstrap: tuple[str, ...] = ()
        self._first_contacts: list[str] = []
        """The addresses whose answers to the first join are awaited."""
        self._first_peers = {name}
        """This node, and the peers that it has synced with after these answers."""
        self._joining_until: Instant | None = None
        """The time at which an attempt to join is given up."""
        self._joining: list[str] = []
        """The addresses of that attempt that haven't refused it."""
        self._syncs: dict[str, tuple[set[str], Instant]] = {}
        """By network that this node joins: peers that haven't answered, and when to give up."""
        self._exchange_sleeps = False

        def ticks(interval: Duration) -> Ticks:
            return Ticks(interval, now + entropy.integer(1, interval))

        self._probe_ticks = ticks(PROBE_INTERVAL)
        self._gossip_ticks, self._table_ticks = ticks(GOSSIP_INTERVAL), ticks(GOSSIP_INTERVAL)
        self._exchange_ticks = ticks(push_pull_interval(1))
        self._sync_ticks = ticks(SYNC_INTERVAL)
        self._retry_ticks, self._rejoin_ticks = ticks(RETRY_INTERVAL), ticks(REJOIN_INTERVAL)
        self._sweep_ticks, self._node_sweep_ticks = ticks(SWEEP_PERIOD), ticks(NODE_SWEEP_PERIOD)
        self._probe_ticks.arm(now)
        self._next_upkeep = self._arm_upkeep(now)

    # ── calls of the owner ───────────────────────────────────────────────────────────────────

    def join(self, addresses: Sequence[str], now: Instant) -> None:
        """Join the group of these members; repeated until one of them answers.

        Docker starts its timers here. Each first goes off after a whole interval, and that of the
        state exchange sleeps a random part of an interval before it begins to count.
        """
        self._sync_ticks = Ticks(SYNC_INTERVAL, now + SYNC_INTERVAL)
        self._rejoin_ticks = Ticks(REJOIN_INTERVAL, now + REJOIN_INTERVAL)
        self._node_sweep_ticks = Ticks(NODE_SWEEP_PERIOD, now + NODE_SWEEP_PERIOD)
        sleep = self._entropy.fork("sleep").integer(1, PUSH_PULL_INTERVAL)
        self._exchange_ticks, self._exchange_sleeps = Ticks(PUSH_PULL_INTERVAL, now + sleep), True
        self._next_upkeep = self._arm_upkeep(now)
        self._bootstrap = tuple(address for address in addresses if address != self._address)
        self._first_contacts = list(self._bootstrap)
        self._contact(self._bootstrap)

    def leave(self, now: Instant) -> None:
        """Tell the others that this node leaves; they won't try to reach it again."""
        incarnation = self.members.members[self.name].incarnation
        parts = (self.db.announce(leaves=True), Dead(self.name, incarnation, self.name))
        self.members.leave(now)
        for member in self.members.probe_order:
            if not member.is_gone:
                self._send(member.address, Packet(self.name, parts), False)

    def assume_formed(self, members: Iterable[Alive], networks: NetworkState, now: Instant) -> None:
        """Start as a member of a group that has been quiet for long, instead of joining it."""
        self.members.assume_alive(members, now)
        self.db.merge(networks)
        self.db.network_queue = BroadcastQueue()
        interval = push_pull_interval(len(self.members.members))
        self._exchange_ticks = Ticks(interval, now + self._entropy.integer(1, interval))
        self._next_upkeep = self._arm_upkeep(now)

    def on_unreachable(self, address: str) -> None:
        """Handle a stream that was refused or has timed out."""
        if address in self._joining:
            self._joining.remove(address)
            if not self._joining:
                self._joining_until = None

    def join_network(self, network: str, now: Instant) -> None:
        """Take part in a network, and fetch its entries from all its peers."""
        self._fetch(network, self.db.join_network(network), now)

    def _fetch(self, network: str, peers: Iterable[str], now: Instant) -> None:
        waiting = set()
        for peer in peers:
            sync = self.db.bulk_sync(peer)
            if sync is not None:
                self._send(self.db.nodes[peer].address, sync, True)
                waiting.add(peer)
        if waiting:
            self._syncs[network] = (waiting, now + SYNC_TIMEOUT)
        else:
            self.db.joined(network)

    # ── time ─────────────────────────────────────────────────────────────────────────────────

    def next_deadline(self, now: Instant) -> Instant:
        """Return the time at which `on_time` must be called next. Call this after every step."""
        db, members, probe = self.db, self.members, self._probe
        if members.broadcasts.waiting or db.node_queue.waiting or db.network_queue.waiting:
            self._gossip_ticks.arm(now)
        for queue in db.table_queues.values():
            if queue.waiting:
                self._table_ticks.arm(now)
        if db.needs_sweep:
            self._sweep_ticks.arm(now)
        if (db.has_failed or self._bootstrap) and self._must_retry():
            self._retry_ticks.arm(now)
        deadline = min(
            self._probe_ticks.next if probe is None else probe.deadline or NEVER,
            self._gossip_ticks.next,
            self._table_ticks.next,
            self._sweep_ticks.next,
            self._retry_ticks.next,
            self._next_upkeep,
            members.deadline or NEVER,
        )
        if self._relayed or self._syncs:
            nacks = [nack_at or NEVER for _, _, nack_at in self._relayed.values()]
            deadline = min(deadline, *nacks, *(until for _, until in self._syncs.values()))
        return deadline

    def on_time(self, now: Instant) -> None:
        """Do all that is due."""
        if self.members.deadline is not None:
            self.members.expire(now)
        if self._probe is not None or now >= self._probe_ticks.next:
            self.continue_probe(now)
        if self._relayed:
            self._send_nacks(now)
        if self._gossip_ticks.is_due(now):
            self._gossip(now)
        if self._table_ticks.is_due(now):
            self._gossip_tables()
        if self._retry_ticks.is_due(now):
            self._retry(now)
        if self._sweep_ticks.is_due(now):
            self.db.sweep()
        if now >= self._next_upkeep:
            self._upkeep(now)
        if self._syncs:
            for network in [one for one, (_, until) in self._syncs.items() if now >= until]:
                self._end_sync(network)

    def _upkeep(self, now: Instant) -> None:
        """Do the rare periodic work that is due."""
        if self._exchange_ticks.is_due(now):
            self._exchange(now)
        if self._sync_ticks.is_due(now):
            self._sync()
        if self._rejoin_ticks.is_due(now):
            self._rejoin()
        if self._node_sweep_ticks.is_due(now):
            self.db.sweep_nodes()
        self._next_upkeep = self._arm_upkeep(now)

    def _arm_upkeep(self, now: Instant) -> Instant:
        timers = self._exchange_ticks, self._sync_ticks, self._rejoin_ticks, self._node_sweep_ticks
        for ticks in timers:
            ticks.arm(now)
        return min(ticks.next for ticks in timers)

    # ── messages ─────────────────────────────────────────────────────────────────────────────

    def receive(self, source: str, message: GossipMessage, now: Instant) -> bool:
        """Handle a message from an address.

        Returns False if it only repeated table events, so that `next_deadline` is as before.
        """
        if message.key != self.keys.primary and not self.keys.can_read(message.key):
            self._on_unreadable(source, message)
            return True
        has_news = True
        # Not `match`: for msgspec classes a mismatch costs ten times as much as a match.
        if isinstance(message, Packet):
            has_news = self._on_parts(source, message.parts, now)
        elif isinstance(message, StateExchange):
            self._on_exchange(source, message, now)
        else:
            self._on_bulk_sync(source, message)
        if self.members.deadline is None:
            return has_news
        self.members.expire(now)
        return True

    def _on_unreadable(self, source: str, message: GossipMessage) -> None:
        """Drop a message. An attempt to join fails at once, not after its timeout."""
        if isinstance(message, StateExchange) and not message.is_reply:
            self._send(source, Packet(self.name, ()), True)
        else:
            self.on_unreachable(source)

    def _send(self, address: str, message: GossipMessage, is_stream: bool) -> None:
        key = self.keys.primary
        self._transmit(address, replace(message, key=key) if key else message, is_stream)

    def _on_bulk_sync(self, source: str, sync: BulkSync) -> None:
        reply = self.db.on_bulk_sync(sync)
        if reply is not None:
            self._send(source, reply, True)
        for network, (waiting, _) in list(self._syncs.items()):
            waiting.discard(sync.node)
            if not waiting:
                self._end_sync(network)

    def _on_parts(self, source: str, parts: Iterable[Part], now: Instant) -> bool:
        has_news = False
        for part in parts:
            if type(part) is TableEvent:
                if self.db.on_table_event(part):
                    has_news = True
                continue
            has_news = True
            if type(part) is Ping:
                if part.target == self.name:
                    ack = Ack(part.sequence, part.is_stream)
                    self._send_parts(source, (ack,), is_stream=part.is_stream)
            elif type(part) is Ack:
                self._on_ack(part.sequence, is_stream=part.is_stream)
                self.continue_probe(now)
            elif type(part) is Alive:
                self.members.on_alive(part, now)
            elif type(part) is Suspect:
                self.members.on_suspect(part, now)
            elif type(part) is Dead:
                self.members.on_dead(part, now)
            elif type(part) is IndirectPing:
                nack_at = now + PROBE_TIMEOUT if part.wants_nack else None
                self._relay(source, part.sequence, part.target, nack_at)
            elif type(part) is Nack:
                if self._probe is not None and self._probe.sequence == part.sequence:
                    self._probe.on_nack()
            else:
                assert isinstance(part, NodeEvent | NetworkEvent), "all other kinds are handled"
                self.db.receive(part)
        return has_news

    def _send_parts(self, address: str, parts: tuple[Part, ...], *, is_stream: bool) -> None:
        """Send messages. A datagram also carries what waits to be gossiped, if there is room."""
        if not is_stream:
            parts += self._waiting(PACKET_BYTES - _PACKET_HEADER - _PING_BYTES * len(parts))
        self._transmit(address, Packet(self.name, parts, self.keys.primary), is_stream)

    # ── probes ───────────────────────────────────────────────────────────────────────────────

    def continue_probe(self, now: Instant) -> None:
        """Continue the probe under way, or start the next one if it is due."""
        probe = self._probe
        if probe is not None and probe.deadline is not None and now >= probe.deadline:
            probe.on_deadline(now)
        if probe is not None and probe.deadline is None:
            probe = self._probe = None
        if probe is None and self._probe_ticks.is_due(now):
            self._probe_ticks.arm(now)
            target = self.members.next_to_probe(now)
            if target is not None:
                self._sequence += 1
                self._probe = Probe(
                    self.members, target, self._sequence, self._entropy, self._send_probe, now
                )

    def _send_probe(self, to: Member, part: Ping | IndirectPing | Suspect) -> None:
        is_stream = type(part) is Ping and part.is_stream
        self._send_parts(to.address, (part,), is_stream=is_stream)

    def _relay(self, prober: str, sequence: int, target: str, nack_at: Instant | None) -> None:
        """Ping a member for another one."""
        member = self.members.members.get(target)
        if member is not None:
            self._sequence += 1
            self._relayed[self._sequence] = (prober, sequence, nack_at)
            self._send_parts(member.address, (Ping(self._sequence, target),), is_stream=False)

    def _on_ack(self, sequence: int, *, is_stream: bool) -> None:
        relayed = self._relayed.pop(sequence, None)
        if relayed is not None:
            prober, its_sequence, _ = relayed
            self._send_parts(prober, (Ack(its_sequence),), is_stream=False)
        elif self._probe is not None and self._probe.sequence == sequence:
            if is_stream:
                self._probe.on_stream_ack()
            else:
                self._probe.on_ack()

    def _send_nacks(self, now: Instant) -> None:
        for sequence, (prober, its_sequence, nack_at) in list(self._relayed.items()):
            if nack_at is not None and now >= nack_at:
                del self._relayed[sequence]
                self._send_parts(prober, (Nack(its_sequence),), is_stream=False)

    # ── gossip ───────────────────────────────────────────────────────────────────────────────

    def _gossip(self, now: Instant) -> None:
        """Send waiting messages about members and networks to random members."""

        def is_suitable(one: Member) -> bool:
            if not one.is_gone:
                return one.name != self.name
            recent = one.changed is not None and now - one.changed <= DEAD_GOSSIP_TIME
            return one.state is MemberState.DEAD and recent

        count = self.members.tuning.fan_out
        for member in random_members(self._entropy, self.members.probe_order, count, is_suitable):
            parts = self._waiting(PACKET_BYTES - _PACKET_HEADER)
            if not parts:
                return
            self._send(member.address, Packet(self.name, parts), False)

    def _waiting(self, limit: int) -> tuple[Part, ...]:
        """Take messages from the queues for one packet with this number of free bytes."""
        members, db = self.members, self.db
        news: list[MemberMessage] = []
        if members.broadcasts.waiting:
            news, _ = members.broadcasts.take(len(members.members), _MESSAGE_HEADER, limit)
        if not db.network_queue.waiting and not db.node_queue.waiting:
            return tuple(news)
        limit -= sum(_MESSAGE_HEADER + message_size(message) for message in news)
        overhead = _MESSAGE_HEADER + _USER_HEADER
        # As in Docker 20.10, each queue may fill the packet.
        of_networks, _ = db.network_queue.take(db.active_nodes, overhead, limit)
        of_nodes, _ = db.node_queue.take(db.active_nodes, overhead, limit)
        return (*news, *of_networks, *of_nodes)

    def _gossip_tables(self) -> None:
        """Send waiting table events of each network to random peers there."""
        for network, queue in self.db.table_queues.items():
            if not queue.waiting:
                continue
            peers = self.db.peers.get(network, [])
            targets = self._random_peers(peers, FAN_OUT)
            limit = PACKET_BYTES - _TABLE_PACKET_HEADER
            events, _ = queue.take(len(peers), _TABLE_MESSAGE_HEADER, limit)
            packet = Packet(self.name, tuple(events), self.keys.primary)
            for peer in targets:
                node = self.db.nodes.get(peer)
                if node is None or node.state is not NodeState.ACTIVE:
                    break
                self._transmit(node.address, packet, False)

    def _random_peers(self, peers: Sequence[str], count: int) -> list[str]:
        """Draw up to `count` other nodes, with at most three draws for each peer."""
        drawn: list[str] = []
        last = len(peers) - 1
        for _ in range(3 * len(peers)):
            peer = peers[self._entropy.integer(0, last)]
            if peer != self.name and peer not in drawn:
                drawn.append(peer)
                if len(drawn) == count:
                    break
        return drawn

    # ── exchanges of full state ──────────────────────────────────────────────────────────────

    def _exchange(self, now: Instant) -> None:
        """Exchange the state with a random member."""
        self._exchange_ticks = Ticks(push_pull_interval(len(self.members.members)), now)
        if self._exchange_sleeps:
            self._exchange_sleeps = False
            return

        def is_suitable(one: Member) -> bool:
            return one.name != self.name and one.state is MemberState.ALIVE

        for member in random_members(self._entropy, self.members.probe_order, 1, is_suitable):
            self._send(member.address, self._state(joins=False), True)

    def _state(self, *, joins: bool, is_reply: bool = False) -> StateExchange:
        networks = self.db.state(joins=joins)
        return StateExchange(self.name, self.members.records(), networks, joins, is_reply)

    def _on_exchange(self, source: str, exchange: StateExchange, now: Instant) -> None:
        if not exchange.is_reply:
            self._send(source, self._state(joins=exchange.joins, is_reply=True), True)
        self.members.merge(exchange.members, now)
        self.db.merge(exchange.networks)
        if exchange.is_reply and source in self._first_contacts:
            self._first_contacts.remove(source)
            self._fetch_after_join(now)
        if exchange.is_reply and exchange.joins and self._joining_until is not None:
            self._joining_until = None
            self.db.announce()
            sync = self.db.bulk_sync(exchange.source)
            if sync is not None and sync.networks:
                self._send(source, sync, True)

    def _fetch_after_join(self, now: Instant) -> None:
        """Sync the networks that this node entered while it knew no peers.

        Docker waits for the answers to its first join before it enters any network.
        """
        for network in self.db.table_queues:
            if peers := [peer for peer in self.db.peers[network] if peer not in self._first_peers]:
                self._fetch(network, peers, now)
        for network in self.db.table_queues:
            self._first_peers.update(self.db.peers[network])

    def _contact(self, addresses: Iterable[str]) -> None:
        """Try to join the group of members at these addresses."""
        for address in addresses:
            self._send(address, self._state(joins=True), True)

    def _must_retry(self) -> bool:
        """True if a node has failed, or if this node hasn't joined yet."""
        if self.db.has_failed:
            return self.members.tuning.reconnects
        return len(self.db.nodes) == 1 and bool(self._bootstrap)

    def _retry(self, now: Instant) -> None:
        """Try to join again, or to reach a random node that has failed."""
        if now < (self._joining_until or 0) or not self._must_retry():
            return
        failed = [node.address for node in self.db.nodes.values() if node.state is NodeState.FAILED]
        self._joining = [self._entropy.choice(failed)] if failed else list(self._bootstrap)
        self._joining_until = now + JOIN_TIMEOUT
        self._contact(self._joining)

    def _rejoin(self) -> None:
        """Join the first managers again if none of them is in this node's group."""
        if self._bootstrap and not any(
            node.address in self._bootstrap
            and node.state is NodeState.ACTIVE
            and node.name != self.name
            for node in self.db.nodes.values()
        ):
            self._contact(self._bootstrap)

    def _sync(self) -> None:
        """Sync the tables of every network with a random peer."""
        own = self.db.attachments.get(self.name, {})
        remaining = [network for network, one in own.items() if not one.leaves]
        while remaining:
            network = remaining.pop(0)
            for peer in self._random_peers(self.db.peers.get(network, []), 2):
                sync = self.db.bulk_sync(peer)
                if sync is not None:
                    self._send(self.db.nodes[peer].address, sync, True)
                    remaining = [one for one in remaining if one not in sync.networks]
                    break

    def _end_sync(self, network: str) -> None:
        del self._syncs[network]
        if network in self.db.attachments.get(self.name, {}):
            self.db.joined(network)

    # ── members that come and go ─────────────────────────────────────────────────────────────

    def on_member(self, member: Member, *, was_gone: bool) -> None:
        """Pass a change of another member's state on to NetworkDB and the observer."""
        if member.address == self._address:
            # This node, or its name before a restart. Docker's NetworkDB takes the old name for
            # its successor, but has nothing to lose yet: it enters networks only after the join.
            return
        if was_gone:
            self.db.on_member_up(member.name, member.address)
        elif member.is_gone:
            self.db.on_member_down(member.name, member.address)
        if self._observer is not None:
            self._observer.on_member(member, was_gone=was_gone)
