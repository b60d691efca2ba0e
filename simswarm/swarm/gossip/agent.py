"""A node's gossip agent, which runs its member list and NetworkDB and schedules their messages.

    every 1 s      probe one member
    every 0.2 s    send waiting messages about members to 3 random members
                   send waiting table events of each network to 3 of its peers
    every 30 s     exchange the full state with a random member; sync the tables with a random peer
    every 1 s      try to reach a node that has failed

The caller passes incoming messages to `receive`, calls `on_time` at `next_deadline`, and transmits
the messages given to the `send` callback. The gossip timers are armed only while messages are
queued.

Source: hashicorp/memberlist v0.4.0 state.go, net.go; libnetwork networkdb/cluster.go.
Simplified: messages are handled in the order in which they arrive, and a node that joins a network
syncs with all its peers at once, not one after the other. A node that leaves notifies all
members directly, instead of waiting for gossip to spread the message.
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
    compute_message_size,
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
from simswarm.swarm.gossip.probe import Ack, IndirectPing, Nack, Ping, Probe, choose_random_members
from simswarm.swarm.gossip.timing import (
    DEAD_GOSSIP_TIME,
    DOCKER,
    GOSSIP_INTERVAL,
    NEVER,
    PROBE_INTERVAL,
    PROBE_TIMEOUT,
    PUSH_PULL_INTERVAL,
    Ticker,
    Tuning,
    compute_push_pull_interval,
)

PACKET_BYTES = 1400
FAN_OUT = 3
"""The number of peers to which a network's table events are gossiped at each tick."""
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
_TABLE_PACKET_HEADER = 5
_TABLE_MESSAGE_HEADER = 4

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
    """A compound gossip message. An empty packet signals that a stream couldn't be decrypted."""

    source: str
    """The name of the member that sent the packet."""
    parts: tuple[Part, ...]
    key: KeyTag = NO_KEY
    """The key with which the packet is encrypted."""


class StateExchange(Value, frozen=True, tag=38):
    """A push/pull message with a member's full state. It is both request and response."""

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
    """One node's gossip endpoint, which combines a `MemberList`, a `NetworkDB` and their timers.

    Pass incoming messages to `receive`, and call `on_time` at the time that `next_deadline`
    returns. All times are in nanoseconds on the node's monotonic clock.

    Attributes:
        name: The node's unique name in the gossip group.
        keys: The node's `KeyRing`.
        db: The node's `NetworkDB`.
        members: The node's `MemberList`.
    """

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
        remembers_failed_nodes: bool = False,
        tolerates_reordering: bool = False,
    ) -> None:
        """Create an agent that is the only member of its group.

        Args:
            name: The node's unique name in the gossip group.
            address: The address at which other nodes reach this node.
            entropy: The source of randomness for timer offsets and the choice of peers.
            now: The current time in nanoseconds.
            send: A callback `send(address, message, is_stream)` that transmits a message, over TCP
                if `is_stream` is True and otherwise over UDP.
            tables: The observer of changes to the NetworkDB tables.
            members: An optional observer of the state changes of other members.
            tuning: The settings of the failure detector; Docker's by default.
            remembers_failed_nodes: Hide the entries of a failed node instead of erasing them.
            tolerates_reordering: Apply Docker's fixes for events that arrive out of order.
        """
        self.name = name
        self._address = address
        self._transmit = send
        self._entropy = entropy
        self._observer = members
        self.keys = KeyRing()
        self.db = NetworkDB(
            name,
            address,
            tables,
            remembers_failed_nodes=remembers_failed_nodes,
            tolerates_reordering=tolerates_reordering,
        )
        self.members = MemberList(name, address, entropy.fork("members"), self, now, tuning)
        self._sequence = 0
        self._probe: Probe | None = None
        self._relayed: dict[int, tuple[str, int, Instant | None]] = {}
        """Relayed pings: the prober's address and sequence number, and the nack deadline."""
        self._bootstrap: tuple[str, ...] = ()
        self._first_contacts: list[str] = []
        """The bootstrap addresses that haven't responded to the first join yet."""
        self._first_peers = {name}
        """This node, and the peers that it has synced with after the responses to its first join.
        """
        self._joining_until: Instant | None = None
        """The time at which the current join attempt times out."""
        self._joining: list[str] = []
        """The addresses that haven't refused the current join attempt."""
        self._syncs: dict[str, tuple[set[str], Instant]] = {}
        """For each network being joined: the peers that haven't responded, and the deadline."""
        self._skips_next_exchange = False

        def ticks(interval: Duration) -> Ticker:
            return Ticker(interval, now + entropy.integer(1, interval))

        self._probe_ticks = ticks(PROBE_INTERVAL)
        self._gossip_ticks = ticks(GOSSIP_INTERVAL)
        self._table_ticks = ticks(GOSSIP_INTERVAL)
        self._exchange_ticks = ticks(compute_push_pull_interval(1))
        self._sync_ticks = ticks(SYNC_INTERVAL)
        self._retry_ticks = ticks(RETRY_INTERVAL)
        self._rejoin_ticks = ticks(REJOIN_INTERVAL)
        self._sweep_ticks = ticks(SWEEP_PERIOD)
        self._node_sweep_ticks = ticks(NODE_SWEEP_PERIOD)
        self._probe_ticks.arm(now)
        self._next_maintenance = self._arm_maintenance_timers(now)

    # ── calls of the owner ───────────────────────────────────────────────────────────────────

    def join(self, addresses: Sequence[str], now: Instant) -> None:
        """Join a gossip group, and keep retrying until one of its members responds.

        Docker starts its periodic timers here. Each first fires after a full interval, and the
        push/pull timer starts only after an additional random delay.

        Args:
            addresses: The addresses of existing members. This node's own address is ignored.
            now: The current time in nanoseconds.
        """
        self._sync_ticks = Ticker(SYNC_INTERVAL, now + SYNC_INTERVAL)
        self._rejoin_ticks = Ticker(REJOIN_INTERVAL, now + REJOIN_INTERVAL)
        self._node_sweep_ticks = Ticker(NODE_SWEEP_PERIOD, now + NODE_SWEEP_PERIOD)
        sleep = self._entropy.fork("sleep").integer(1, PUSH_PULL_INTERVAL)
        self._exchange_ticks = Ticker(PUSH_PULL_INTERVAL, now + sleep)
        self._skips_next_exchange = True
        self._next_maintenance = self._arm_maintenance_timers(now)
        self._bootstrap = tuple(address for address in addresses if address != self._address)
        self._first_contacts = list(self._bootstrap)
        self._send_join_requests(self._bootstrap)

    def leave(self, now: Instant) -> None:
        """Leave the group gracefully, so that the other members don't try to reconnect.

        Args:
            now: The current time in nanoseconds.
        """
        incarnation = self.members.members[self.name].incarnation
        parts = (self.db.announce(leaves=True), Dead(self.name, incarnation, self.name))
        self.members.leave(now)
        for member in self.members.probe_order:
            if not member.is_gone:
                self._send_message(member.address, Packet(self.name, parts), False)

    def assume_formed(self, members: Iterable[Alive], networks: NetworkState, now: Instant) -> None:
        """Initialize this node as a member of a converged group, without running the join protocol.

        Args:
            members: An `Alive` message for each member of the group.
            networks: The network attachments of the members.
            now: The current time in nanoseconds.
        """
        self.members.assume_alive(members, now)
        self.db.merge(networks)
        self.db.network_queue = BroadcastQueue()
        interval = compute_push_pull_interval(len(self.members.members))
        self._exchange_ticks = Ticker(interval, now + self._entropy.integer(1, interval))
        self._next_maintenance = self._arm_maintenance_timers(now)

    def on_unreachable(self, address: str) -> None:
        """Handle a TCP connection that was refused or timed out.

        Args:
            address: The address that couldn't be reached.
        """
        if address in self._joining:
            self._joining.remove(address)
            if not self._joining:
                self._joining_until = None

    def join_network(self, network: str, now: Instant) -> None:
        """Join a network, and start a bulk sync with each of its peers.

        Args:
            network: The id of the network.
            now: The current time in nanoseconds.
        """
        self._start_bulk_syncs(network, self.db.join_network(network), now)

    def _start_bulk_syncs(self, network: str, peers: Iterable[str], now: Instant) -> None:
        waiting = set()
        for peer in peers:
            sync = self.db.bulk_sync(peer)
            if sync is not None:
                self._send_message(self.db.nodes[peer].address, sync, True)
                waiting.add(peer)
        if waiting:
            self._syncs[network] = (waiting, now + SYNC_TIMEOUT)
        else:
            self.db.joined(network)

    # ── time ─────────────────────────────────────────────────────────────────────────────────

    def next_deadline(self, now: Instant) -> Instant:
        """Return the time at which `on_time` must be called next, in nanoseconds.

        Call this after every input, because it also arms the timers for newly queued work.

        Args:
            now: The current time in nanoseconds.
        """
        db = self.db
        members = self.members
        probe = self._probe
        if members.broadcasts.waiting or db.node_queue.waiting or db.network_queue.waiting:
            self._gossip_ticks.arm(now)
        for queue in db.table_queues.values():
            if queue.waiting:
                self._table_ticks.arm(now)
        if db.needs_sweep:
            self._sweep_ticks.arm(now)
        if (db.has_failed or self._bootstrap) and self._needs_join_or_reconnect():
            self._retry_ticks.arm(now)
        probe_deadline = self._probe_ticks.next if probe is None else (probe.deadline or NEVER)
        deadline = min(
            probe_deadline,
            self._gossip_ticks.next,
            self._table_ticks.next,
            self._sweep_ticks.next,
            self._retry_ticks.next,
            self._next_maintenance,
            members.deadline or NEVER,
        )
        if self._relayed or self._syncs:
            nacks = [nack_at or NEVER for _, _, nack_at in self._relayed.values()]
            deadline = min(deadline, *nacks, *(until for _, until in self._syncs.values()))
        return deadline

    def on_time(self, now: Instant) -> None:
        """Run all timers that are due: probes, suspicion timeouts, gossip, syncs and cleanup.

        Args:
            now: The current time in nanoseconds.
        """
        if self.members.deadline is not None:
            self.members.expire(now)
        if self._probe is not None or now >= self._probe_ticks.next:
            self.continue_probe(now)
        if self._relayed:
            self._send_nacks(now)
        if self._gossip_ticks.is_due(now):
            self._gossip_broadcasts(now)
        if self._table_ticks.is_due(now):
            self._gossip_table_events()
        if self._retry_ticks.is_due(now):
            self._retry_join_or_reconnect(now)
        if self._sweep_ticks.is_due(now):
            self.db.sweep()
        if now >= self._next_maintenance:
            self._run_maintenance(now)
        if self._syncs:
            timed_out = [network for network, (_, until) in self._syncs.items() if now >= until]
            for network in timed_out:
                self._finish_bulk_sync(network)

    def _run_maintenance(self, now: Instant) -> None:
        """Run the infrequent periodic work that is due: push/pull, bulk sync, rejoin, cleanup."""
        if self._exchange_ticks.is_due(now):
            self._start_push_pull(now)
        if self._sync_ticks.is_due(now):
            self._sync_network_tables()
        if self._rejoin_ticks.is_due(now):
            self._rejoin_bootstrap_nodes()
        if self._node_sweep_ticks.is_due(now):
            self.db.sweep_nodes()
        self._next_maintenance = self._arm_maintenance_timers(now)

    def _arm_maintenance_timers(self, now: Instant) -> Instant:
        timers = self._exchange_ticks, self._sync_ticks, self._rejoin_ticks, self._node_sweep_ticks
        for ticks in timers:
            ticks.arm(now)
        return min(ticks.next for ticks in timers)

    # ── messages ─────────────────────────────────────────────────────────────────────────────

    def receive(self, source: str, message: GossipMessage, now: Instant) -> bool:
        """Handle an incoming message. A message that can't be decrypted is dropped.

        Args:
            source: The sender's address.
            message: A message that another agent passed to its `send` callback.
            now: The current time in nanoseconds.

        Returns:
            False if the message contained only duplicate table events, so that `next_deadline` is
            unchanged; otherwise True.
        """
        if message.key != self.keys.primary and not self.keys.can_read(message.key):
            self._on_undecryptable_message(source, message)
            return True
        has_changes = True
        # Not `match`: for msgspec classes a mismatch costs ten times as much as a match.
        if isinstance(message, Packet):
            has_changes = self._on_packet_messages(source, message.parts, now)
        elif isinstance(message, StateExchange):
            self._on_state_exchange(source, message, now)
        else:
            self._on_bulk_sync(source, message)
        if self.members.deadline is None:
            return has_changes
        self.members.expire(now)
        return True

    def _on_undecryptable_message(self, source: str, message: GossipMessage) -> None:
        """Drop a message that can't be decrypted, and make a join attempt fail immediately."""
        if isinstance(message, StateExchange) and not message.is_reply:
            self._send_message(source, Packet(self.name, ()), True)
        else:
            self.on_unreachable(source)

    def _send_message(self, address: str, message: GossipMessage, is_stream: bool) -> None:
        key = self.keys.primary
        self._transmit(address, replace(message, key=key) if key else message, is_stream)

    def _on_bulk_sync(self, source: str, sync: BulkSync) -> None:
        reply = self.db.on_bulk_sync(sync)
        if reply is not None:
            self._send_message(source, reply, True)
        for network, (waiting, _) in list(self._syncs.items()):
            waiting.discard(sync.node)
            if not waiting:
                self._finish_bulk_sync(network)

    def _on_packet_messages(self, source: str, parts: Iterable[Part], now: Instant) -> bool:
        has_changes = False
        for part in parts:
            if type(part) is TableEvent:
                if self.db.on_table_event(part):
                    has_changes = True
                continue
            has_changes = True
            if type(part) is Ping:
                if part.target == self.name:
                    ack = Ack(part.sequence, part.is_stream)
                    self._send_compound_packet(source, (ack,), is_stream=part.is_stream)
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
                self._relay_ping(source, part.sequence, part.target, nack_at)
            elif type(part) is Nack:
                if self._probe is not None and self._probe.sequence == part.sequence:
                    self._probe.on_nack()
            else:
                assert isinstance(part, NodeEvent | NetworkEvent), (
                    "expected the gossip message to be a node event or a network event"
                )
                self.db.receive(part)
        return has_changes

    def _send_compound_packet(
        self, address: str, parts: tuple[Part, ...], *, is_stream: bool
    ) -> None:
        """Send messages in one packet. Queued broadcasts are piggybacked on datagrams."""
        if not is_stream:
            parts += self._take_broadcasts(PACKET_BYTES - _PACKET_HEADER - _PING_BYTES * len(parts))
        self._transmit(address, Packet(self.name, parts, self.keys.primary), is_stream)

    # ── probes ───────────────────────────────────────────────────────────────────────────────

    def continue_probe(self, now: Instant) -> None:
        """Advance the current probe, or start the next probe if it is due.

        Args:
            now: The current time in nanoseconds.
        """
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
        self._send_compound_packet(to.address, (part,), is_stream=is_stream)

    def _relay_ping(self, prober: str, sequence: int, target: str, nack_at: Instant | None) -> None:
        """Ping a member on behalf of another member (an indirect probe)."""
        member = self.members.members.get(target)
        if member is not None:
            self._sequence += 1
            self._relayed[self._sequence] = (prober, sequence, nack_at)
            self._send_compound_packet(
                member.address, (Ping(self._sequence, target),), is_stream=False
            )

    def _on_ack(self, sequence: int, *, is_stream: bool) -> None:
        relayed = self._relayed.pop(sequence, None)
        if relayed is not None:
            prober, prober_sequence, _ = relayed
            self._send_compound_packet(prober, (Ack(prober_sequence),), is_stream=False)
        elif self._probe is not None and self._probe.sequence == sequence:
            if is_stream:
                self._probe.on_stream_ack()
            else:
                self._probe.on_ack()

    def _send_nacks(self, now: Instant) -> None:
        for sequence, (prober, prober_sequence, nack_at) in list(self._relayed.items()):
            if nack_at is not None and now >= nack_at:
                del self._relayed[sequence]
                self._send_compound_packet(prober, (Nack(prober_sequence),), is_stream=False)

    # ── gossip ───────────────────────────────────────────────────────────────────────────────

    def _gossip_broadcasts(self, now: Instant) -> None:
        """Send the queued membership and network broadcasts to randomly chosen members."""

        def is_suitable(candidate: Member) -> bool:
            if not candidate.is_gone:
                return candidate.name != self.name
            recent = candidate.changed is not None and now - candidate.changed <= DEAD_GOSSIP_TIME
            return candidate.state is MemberState.DEAD and recent

        count = self.members.tuning.fan_out
        for member in choose_random_members(
            self._entropy, self.members.probe_order, count, is_suitable
        ):
            parts = self._take_broadcasts(PACKET_BYTES - _PACKET_HEADER)
            if not parts:
                return
            self._send_message(member.address, Packet(self.name, parts), False)

    def _take_broadcasts(self, limit: int) -> tuple[Part, ...]:
        """Select queued broadcasts that fit into `limit` bytes of one packet."""
        members = self.members
        db = self.db
        member_messages: list[MemberMessage] = []
        if members.broadcasts.waiting:
            member_messages, _ = members.broadcasts.take(
                len(members.members), _MESSAGE_HEADER, limit
            )
        if not db.network_queue.waiting and not db.node_queue.waiting:
            return tuple(member_messages)
        limit -= sum(_MESSAGE_HEADER + compute_message_size(message) for message in member_messages)
        overhead = _MESSAGE_HEADER + _USER_HEADER
        # As in Docker 20.10, each queue may fill the packet.
        network_events, _ = db.network_queue.take(db.active_nodes, overhead, limit)
        node_events, _ = db.node_queue.take(db.active_nodes, overhead, limit)
        return (*member_messages, *network_events, *node_events)

    def _gossip_table_events(self) -> None:
        """Send each network's queued table events to randomly chosen peers on that network."""
        for network, queue in self.db.table_queues.items():
            if not queue.waiting:
                continue
            peers = self.db.peers.get(network, [])
            targets = self._choose_random_peers(peers, FAN_OUT)
            limit = PACKET_BYTES - _TABLE_PACKET_HEADER
            events, _ = queue.take(len(peers), _TABLE_MESSAGE_HEADER, limit)
            packet = Packet(self.name, tuple(events), self.keys.primary)
            for peer in targets:
                node = self.db.nodes.get(peer)
                if node is None or node.state is not NodeState.ACTIVE:
                    break
                self._transmit(node.address, packet, False)

    def _choose_random_peers(self, peers: Sequence[str], count: int) -> list[str]:
        """Choose up to `count` random remote peers, with at most three tries per peer."""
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

    def _start_push_pull(self, now: Instant) -> None:
        """Start a push/pull state exchange with a random member."""
        self._exchange_ticks = Ticker(compute_push_pull_interval(len(self.members.members)), now)
        if self._skips_next_exchange:
            self._skips_next_exchange = False
            return

        def is_suitable(candidate: Member) -> bool:
            return candidate.name != self.name and candidate.state is MemberState.ALIVE

        for member in choose_random_members(
            self._entropy, self.members.probe_order, 1, is_suitable
        ):
            self._send_message(member.address, self._build_state_exchange(joins=False), True)

    def _build_state_exchange(self, *, joins: bool, is_reply: bool = False) -> StateExchange:
        networks = self.db.state(joins=joins)
        return StateExchange(self.name, self.members.records(), networks, joins, is_reply)

    def _on_state_exchange(self, source: str, exchange: StateExchange, now: Instant) -> None:
        if not exchange.is_reply:
            self._send_message(
                source, self._build_state_exchange(joins=exchange.joins, is_reply=True), True
            )
        self.members.merge(exchange.members, now)
        self.db.merge(exchange.networks)
        if exchange.is_reply and source in self._first_contacts:
            self._first_contacts.remove(source)
            self._sync_networks_after_join(now)
        if exchange.is_reply and exchange.joins and self._joining_until is not None:
            self._joining_until = None
            self.db.announce()
            sync = self.db.bulk_sync(exchange.source)
            if sync is not None and sync.networks:
                self._send_message(source, sync, True)

    def _sync_networks_after_join(self, now: Instant) -> None:
        """Sync the networks that this node joined before it had discovered any peers.

        Docker waits for the responses to its first join before it joins any network.
        """
        for network in self.db.table_queues:
            if peers := [peer for peer in self.db.peers[network] if peer not in self._first_peers]:
                self._start_bulk_syncs(network, peers, now)
        for network in self.db.table_queues:
            self._first_peers.update(self.db.peers[network])

    def _send_join_requests(self, addresses: Iterable[str]) -> None:
        """Send a request to join the gossip group to each of these addresses."""
        for address in addresses:
            self._send_message(address, self._build_state_exchange(joins=True), True)

    def _needs_join_or_reconnect(self) -> bool:
        """True if a node has failed, or if this node hasn't joined yet."""
        if self.db.has_failed:
            return self.members.tuning.reconnects
        return len(self.db.nodes) == 1 and bool(self._bootstrap)

    def _retry_join_or_reconnect(self, now: Instant) -> None:
        """Retry joining the gossip group, or try to reconnect to a random failed node."""
        if now < (self._joining_until or 0) or not self._needs_join_or_reconnect():
            return
        failed = [node.address for node in self.db.nodes.values() if node.state is NodeState.FAILED]
        self._joining = [self._entropy.choice(failed)] if failed else list(self._bootstrap)
        self._joining_until = now + JOIN_TIMEOUT
        self._send_join_requests(self._joining)

    def _rejoin_bootstrap_nodes(self) -> None:
        """Rejoin through the bootstrap addresses if none of them belongs to an active member."""
        if self._bootstrap and not any(
            node.address in self._bootstrap
            and node.state is NodeState.ACTIVE
            and node.name != self.name
            for node in self.db.nodes.values()
        ):
            self._send_join_requests(self._bootstrap)

    def _sync_network_tables(self) -> None:
        """Sync the tables of every network with a random peer."""
        own = self.db.attachments.get(self.name, {})
        remaining = [network for network, attachment in own.items() if not attachment.leaves]
        while remaining:
            network = remaining.pop(0)
            for peer in self._choose_random_peers(self.db.peers.get(network, []), 2):
                sync = self.db.bulk_sync(peer)
                if sync is not None:
                    self._send_message(self.db.nodes[peer].address, sync, True)
                    remaining = [other for other in remaining if other not in sync.networks]
                    break

    def _finish_bulk_sync(self, network: str) -> None:
        del self._syncs[network]
        if network in self.db.attachments.get(self.name, {}):
            self.db.joined(network)

    # ── membership changes ───────────────────────────────────────────────────────────────────

    def on_member(self, member: Member, *, was_gone: bool) -> None:
        """Forward a member's state change to NetworkDB and the observer.

        Args:
            member: The member, in its new state.
            was_gone: True if the member was previously unknown, dead or had left.
        """
        if member.address == self._address:
            # This node, or its name before a restart. Docker's NetworkDB mistakes the old name for
            # this node's successor, which is harmless: it joins networks only after the group.
            return
        if was_gone:
            self.db.on_member_up(member.name, member.address)
        elif member.is_gone:
            self.db.on_member_down(member.name, member.address)
        if self._observer is not None:
            self._observer.on_member(member, was_gone=was_gone)
