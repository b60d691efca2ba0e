"""A Raft member for fuzzing: the swarm manager's consensus code on top of a key-value store.

    TimerFired Deliver Written PeerLost ──> Consensus ──entries──> KVStateMachine
    Call ──command──> propose, or ask for a read ──applied, confirmed──> Reply

Raft, its log on the disk, its snapshots and its keys are the swarm's own
(`raftmember/consensus.py`), so a hunt tests the code that managers run, without the swarm on top.
It is driven like every node (boot from a disk's files; one input, a list of effects).

Invariants:
    I1. A client gets a response after its command was applied here, or a redirect to the leader. A
        read without a log entry is served from the applied state when Raft permits it.
    I2. Raft's own invariants are asserted after each step.

The invariants of a hunt are checked in `oracles.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, get_args

from simswarm.hunt.raft.kv_state_machine import (
    BURST_CLIENT,
    EXPIRED,
    GET,
    OPERATOR,
    Done,
    Expired,
    KVStateMachine,
    Redirect,
    encode_with_timestamp,
    frame_to_entry_data,
)
from simswarm.hunt.raft.plan import Change, Plan, raft_id
from simswarm.hunt.raft.witness import Witness
from simswarm.hunt.register_commands import Command, decode_command
from simswarm.swarm.base.effects import (
    Call,
    CallCancelled,
    Deliver,
    Effect,
    Input,
    Outbox,
    PeerLost,
    Shutdown,
    TimerFired,
    Written,
)
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.time import MILLISECOND, Now
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.config import Member, NodeConfig
from simswarm.swarm.model.defaults import SNAPSHOT_PIECE_BYTES, WAL_SEGMENT_BYTES
from simswarm.swarm.raft import (
    Entry,
    EntryKind,
    RaftConfig,
    RaftMessage,
    RawNode,
    ReadState,
    Role,
    SoftState,
    TimeoutNow,
)
from simswarm.swarm.raft.membership import ChangeKind, ConfChange, decode_change, member_ids
from simswarm.swarm.raft.membership import change as changed
from simswarm.swarm.raft.messages import Membership
from simswarm.swarm.raftmember.consensus import REMOVED, Consensus
from simswarm.swarm.raftmember.group import Capture, GroupSettings
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.consensus import TransportMessage

_RAFT: frozenset[type] = frozenset(get_args(RaftMessage))


class AppliedEntry(Value, frozen=True):
    """A record of an applied log entry, with the key's resulting value and the command's output."""

    entry: Entry
    value: str | None
    output: object


class Proposal(NamedTuple):
    """A proposed membership change: its log index and the resulting configuration."""

    at: int
    outcome: Membership


class OperatorRequests:
    """Tracks which admin requests of a run were proposed, carried out or cancelled."""

    def __init__(self) -> None:
        self.proposals: list[Proposal] = []
        """Changes of membership that leaders have appended, whether they were committed or not."""
        self.cancelled = 0
        """Requests up to this number are refused, even if they arrive later."""
        self.on_effect: dict[int, Callable[[], None]] = {}
        """Number of a request → the function to call once it has been carried out."""
        self.changes: dict[tuple[int, int], int] = {}
        """Index and term of a proposed membership change → the number of its request."""
        self.transfers: dict[str, int] = {}
        """Member → the number of the last accepted request to make it the leader."""

    def report_effect(self, number: int | None) -> None:
        """Report that the request with this number, if any, has been carried out."""
        if number in self.on_effect:
            self.on_effect.pop(number)()


class HuntNode:
    """A Raft member under test: applies commands to its key-value store and responds to clients."""

    def __init__(
        self,
        plan: Plan,
        config: NodeConfig,
        disk: Mapping[str, bytes],
        out: Outbox,
        entropy: Entropy,
        *,
        pre_vote: bool = False,
        operator_requests: OperatorRequests | None = None,
        node_type: type[RawNode] = RawNode,
        witness: Witness | None = None,
    ) -> None:
        self.config = config
        self._witness = witness
        self._operator_requests = operator_requests or OperatorRequests()
        self._out = out
        self.registers = KVStateMachine(plan.session_life)
        self.applied: list[AppliedEntry] = []
        """The entries that the last step applied, for checks."""
        self.restored = 0
        """The index of the snapshot that the last step installed, or 0."""
        self.served: list[bool] = []
        """One flag per log-free read served in the last step: True if it arrived in that step."""
        self._waiting: dict[int, tuple[int, int]] = {}
        """Index → the term of the entry, and the call that waits for it."""
        self._reads: dict[int, tuple[int, str]] = {}
        """Number of a read → the call that waits for it, and the key."""
        # Start at a random id, so that a late response to an earlier boot matches no new read.
        self._last_read = entropy.fork("reads").integer(0, 1 << 40)
        self._last_earlier_read = self._last_read
        """Number of the last read that was requested before this step."""
        self._session_life = plan.session_life
        self._encrypted = plan.encrypted
        self._transfer_term = 0
        """The term of the last election that this member started because a leader told it to."""
        settings = _build_settings(plan, config, pre_vote=pre_vote)
        self.consensus = Consensus(
            settings, disk, out, entropy, state_machine=self, owner=self, node_type=node_type
        )
        self.raw = self.consensus.raw
        self.wal = self.consensus.wal

    def find_dropped_read(self) -> int:
        """Return the id of a pending client read that Raft no longer tracks, or else 0."""
        if not self._reads:
            return 0
        reads = self.raw.raft.reads
        own = self.raw.raft.id
        known = [*reads.forwarded, *reads.failed]
        for _, request in reads.confirmed:
            known.append(request)
        pending = list(reads.waiting)
        for round in reads.rounds:
            pending += round.pending
        known += [read.request for read in pending if read.source == own]
        for request in self._reads:
            if request not in known:
                return request
        return 0

    # ── inputs ───────────────────────────────────────────────────────────────────────────────

    def step(self, input: Input, now: Now) -> list[Effect]:
        """Handle one input, and return the resulting effects."""
        self._out.now = now
        if self._witness is not None:
            self._witness.begin_step(self.config.name, self.raw.raft, input)
        if self.applied or self.served or self.restored:
            self.applied = []
            self.served = []
            self.restored = 0
        self._last_earlier_read = self._last_read
        consensus = self.consensus
        # not `match`: with msgspec's classes, each case that doesn't match is slow
        if type(input) is Deliver:
            self._on_message(input)
        elif type(input) is TimerFired:
            consensus.on_timer(input.key.name)
        elif type(input) is Written:
            consensus.on_write_completed(input)
        elif type(input) is Call:
            self.on_call(input)
        elif type(input) is PeerLost:
            consensus.on_peer_lost(input.target, input.channel)
        elif type(input) is CallCancelled:
            self._forget_cancelled_call(input.id)
        elif type(input) is Shutdown:
            self._out.halt("asked to stop")
        consensus.process_ready()
        effects = self._out.drain()
        if self._witness is not None:
            self._witness.end_step(effects)
        consensus.check_invariants()
        return effects

    def _on_message(self, delivery: Deliver) -> None:
        message: Any = codec.decode(delivery.frame)
        if type(message) in _RAFT:
            self.consensus.receive(delivery.source, message)
            if type(message) is TimeoutNow and self.raw.raft.term == message.term + 1:
                self._transfer_term = self.raw.raft.term
        elif isinstance(message, TransportMessage):
            self.consensus.receive_transport(delivery.source, message)

    def on_call(self, call: Call) -> None:
        """Propose a client's command, or redirect the client to the leader."""
        if self.raw.raft.uses_leases:
            self.consensus.run_overdue_tick()
        data = frame_to_entry_data(call.frame)
        command = decode_command(data)
        if command.op == GET:
            self._last_read += 1
            if self.consensus.read_index(self._last_read):
                self._reads[self._last_read] = (call.id, command.key)
            else:
                self._redirect_to_leader(call.id)
            return
        if command.client == OPERATOR:
            self._on_operator_request(call.id, command)
            return
        if self._session_life:
            data = encode_with_timestamp(command, self._out.now.wall // MILLISECOND)
        index = self.consensus.raw.propose(data)
        if index is None:
            self._redirect_to_leader(call.id)
        else:
            self._waiting[index] = (self.raw.raft.term, call.id)
            if command.client == BURST_CLIENT:
                self._operator_requests.report_effect(command.number)

    def _redirect_to_leader(self, call: int) -> None:
        leader = self.consensus.leader
        self._out.reply(call, Redirect("" if leader is None else leader.name))

    def _forget_cancelled_call(self, call: int) -> None:
        """Forget a call that its client has cancelled."""
        self._reads = {number: read for number, read in self._reads.items() if read[0] != call}
        self._waiting = {at: waiter for at, waiter in self._waiting.items() if waiter[1] != call}

    # ── the state machine ────────────────────────────────────────────────────────────────────

    def apply(self, entry: Entry) -> None:
        """Apply a committed entry to the key-value store, and respond to its client."""
        registers = self.registers
        data = entry.data
        if not data or entry.kind is not EntryKind.NORMAL:
            requests = self._operator_requests
            requests.report_effect(requests.changes.get((entry.index, entry.term)))
            registers.skip(entry.index)
            self.applied.append(AppliedEntry(entry, None, None))
            return
        output = registers.apply(entry.index, data)
        value = registers.values.get(decode_command(data).key)
        applied_output = None if output is EXPIRED else output
        self.applied.append(AppliedEntry(entry, value, applied_output))
        term, call = self._waiting.pop(entry.index, (0, 0))
        if term == entry.term:
            response = output if isinstance(output, Expired) else Done(output, entry.index)
            self._out.reply(call, response)

    def capture(self) -> Capture:
        """Capture the current state of the key-value store for a snapshot."""
        state = self.registers.snapshot()
        yield
        return state

    def restore(self, index: int, data: bytes) -> None:
        """Replace the key-value store by the content of a snapshot at this index."""
        self.registers.restore(data)
        if self.registers.index != index:
            raise StorageCorrupt(
                f"the snapshot at index {index} contains the state of index {self.registers.index}"
            )
        self.restored = index

    # ── callbacks of the Raft member ─────────────────────────────────────────────────────────

    def on_soft_state(self, soft: SoftState) -> None:
        """Report a leadership transfer to this member once it has won the election."""
        if soft.role is Role.LEADER and soft.term == self._transfer_term:
            requests = self._operator_requests
            requests.report_effect(requests.transfers.get(self.config.name))

    def on_read(self, state: ReadState) -> None:
        """Serve a read from the applied state, or refuse it if it has failed."""
        call, key = self._reads.pop(state.request, (0, ""))
        if not call:
            return
        if state.index is None:
            self._redirect_to_leader(call)
            return
        registers = self.registers
        self.served.append(state.request > self._last_earlier_read)
        self._out.reply(call, Done(registers.values.get(key), registers.index))

    def on_members_changed(self) -> None:
        """Ignore membership changes; the invariant checks read the configuration directly."""

    def on_removed(self) -> None:
        """Stop the member after its removal."""
        self._out.halt(REMOVED)

    def on_idle(self) -> bool:
        """Return False, because this node has no background work to do when Raft is idle."""
        return False

    # ── the operator ─────────────────────────────────────────────────────────────────────────

    def _on_operator_request(self, call: int, request: Command) -> None:
        """Handle an admin request, such as a membership change or a leadership transfer."""
        requests = self._operator_requests
        raft = self.raw.raft
        if request.number <= requests.cancelled:
            self._redirect_to_leader(call)
            return
        match request.op:
            case "change":
                self._propose_membership_change(call, request)
                return
            case "transfer":
                done = self.consensus.raw.transfer_leadership(raft_id(request.key))
                if done and request.key != self.config.name:
                    requests.transfers[request.key] = request.number
            case "campaign":
                was_leader = raft.role is Role.LEADER
                self.raw.campaign()
                if not was_leader and raft.role is not Role.FOLLOWER:
                    requests.report_effect(request.number)
                done = True
            case _:
                done = self._encrypted
                if done:
                    self.consensus.keys.rotate()
                    requests.report_effect(request.number)
        self._out.reply(call, Done(done))

    def _propose_membership_change(self, call: int, request: Command) -> None:
        change = decode_change(bytes.fromhex(request.input))
        before = self.raw.raft.membership
        index = self.consensus.propose_change(change, self._list_added_members(change))
        if index is None:
            self._redirect_to_leader(call)
            return
        self._operator_requests.proposals.append(Proposal(index, changed(before, change)))
        self._operator_requests.changes[index, self.raw.raft.term] = request.number
        self._out.reply(call, Done(None, index))

    def _list_added_members(self, change: ConfChange) -> list[Member]:
        """Return the members that a change adds, with their addresses."""
        known = member_ids(self.raw.raft.membership)
        return [
            Member(part.id, f"m{part.id}", f"m{part.id}")
            for part in change.changes
            if part.kind is not ChangeKind.REMOVE and part.id not in known
        ]


class HaltedMember:
    """A placeholder for a member that halted at startup because its disk is corrupt."""

    def step(self, input: Input, now: Now) -> list[Effect]:
        """Do nothing: the member has stopped."""
        return []


class MemberBooter:
    """A factory that creates a Raft member whenever the simulator starts or restarts it."""

    def __init__(
        self, plan: Plan, node_type: type[RawNode] = RawNode, witness: Witness | None = None
    ) -> None:
        self._plan = plan
        self._node_type = node_type
        self._witness = witness
        self._boots: dict[str, int] = {}
        self.operator_requests = OperatorRequests()
        self.damaged: dict[str, None] = {}
        """Members whose disks were damaged: they must refuse to start."""

    def boot(
        self, config: NodeConfig, disk: Mapping[str, bytes], entropy: Entropy, now: Now
    ) -> tuple[HuntNode | HaltedMember, list[Effect]]:
        """Start a member from its disk contents; return the member and its startup effects."""
        if self._witness is not None:
            self._witness.on_boot()
        out = Outbox(codec.encode, now)
        plan = self._plan
        name = config.name
        boots = self._boots[name] = self._boots.get(name, 0) + 1
        pre_vote = plan.pre_vote != (plan.toggle_pre_vote and boots % 2 == 0)
        try:
            node = HuntNode(
                plan,
                config,
                disk,
                out,
                entropy,
                pre_vote=pre_vote,
                operator_requests=self.operator_requests,
                node_type=self._node_type,
                witness=self._witness,
            )
        except StorageCorrupt as error:
            if name not in self.damaged:
                raise
            out.halt(f"refused: {error.message}")
            return HaltedMember(), out.drain()
        node.consensus.boot(campaign=False)
        node.consensus.process_ready()
        return node, out.drain()


def _build_settings(plan: Plan, config: NodeConfig, *, pre_vote: bool) -> GroupSettings:
    """Return the Raft configuration of a member."""
    raft = RaftConfig(
        next(member.raft_id for member in config.members if member.name == config.name),
        tuple(range(1, plan.members + 1)),
        election_ticks=plan.election_ticks,
        heartbeat_ticks=plan.heartbeat_ticks,
        check_quorum=plan.check_quorum,
        pre_vote=pre_vote,
        max_message_bytes=plan.message_bytes,
        max_inflight=plan.inflight,
        dynamic=plan.spares > 0 or any(isinstance(fault, Change) for fault in plan.faults),
        snapshot_ticks=plan.snapshot_ticks or 4 * plan.election_ticks,
        max_uncommitted_bytes=plan.uncommitted_bytes,
        lease_reads=plan.reads == "lease",
        drift_percent=plan.lease_tolerance,
        max_apply_bytes=plan.apply_bytes,
    )
    return GroupSettings(
        raft,
        config.members[: plan.members] if raft.id <= plan.members else config.members,
        tick=config.raft.tick,
        encrypted=plan.encrypted,
        segment_bytes=plan.segment_bytes or WAL_SEGMENT_BYTES,
        snapshot_interval=plan.snapshot_every,
        snapshot_keep=plan.snapshot_keep,
        chunk_bytes=plan.chunk_bytes or SNAPSHOT_PIECE_BYTES,
        datagrams=plan.transport == "datagram",
        records=False,
    )


def build_members(plan: Plan) -> tuple[Member, ...]:
    """Return the initial and standby members of a plan."""
    return tuple(Member(number, name, name) for number, name in enumerate(plan.machines, 1))
