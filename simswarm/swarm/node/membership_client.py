"""The client side of Raft membership: join the Raft group, and delete its state on demotion.

    join ──> delete files of an earlier membership ──> ask a manager ──RaftJoined──> save it
                                                       ^ refused/timeout │             │ durable
                                                       └──── later ──────┘             v
                                                                              the manager starts
    leave ──> empty the file `membership` ──durable──> delete the manager's files

A node that has left the Raft group keeps an empty membership record in the file, because only a
node that has never been a member may use its entry in the bootstrap member list.

Invariants:
    I1. A manager runs only with a durable membership, which is deleted before the log that belongs
        to it: a member that has forgotten its votes must not come back.
    I2. No file of an earlier membership is left when a new one begins.

Source: swarmkit node/node.go (superviseManager, runManager), manager/state/raft/raft.go
(joinCluster).
`swarm_lifecycle.py` decides when a node becomes a manager, and `manager/raft_membership.py` is the
server side that admits members.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

import msgspec

from simswarm.swarm.base.effects import Address, Channel, Outbox, TimerKey, Token, WriteMode
from simswarm.swarm.base.records import read_last_record
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.model.config import Member, NodeConfig, RaftMemberConfig
from simswarm.swarm.model.defaults import SESSION_BACKOFF_INITIAL, SESSION_BACKOFF_MAX
from simswarm.swarm.node.credentials import Credentials
from simswarm.swarm.raftmember.keys import MEMBER_FILES
from simswarm.swarm.wire.raft_join import (
    JoinRaft,
    JoinRaftRefused,
    MemberHealthCheck,
    MemberHealthy,
    RaftJoined,
)

MEMBER_FILE = "membership"
MEMBERSHIP_OWNER = "membership"
_REQUEST_TIMER = TimerKey(MEMBERSHIP_OWNER, 0, "ask")
JOIN_RESPONSE_TIMEOUT: Duration = 25 * SECOND
"""The timeout for a request to join the Raft group.

Source: swarmkit manager/state/raft/raft.go (reqTimeout).
"""

_NO_MEMBER = RaftMemberConfig(0, ())

_decode = msgspec.msgpack.Decoder(RaftMemberConfig).decode


@dataclass(slots=True, eq=False, repr=False)
class RaftMembershipClient:
    """Requests this node's membership in the Raft group from a manager, and persists it."""

    _config: NodeConfig
    _out: Outbox
    _on_joined: Callable[[RaftMemberConfig], None]
    """Called when a membership is durable, so that the manager may start."""
    _select_manager: Callable[[], Address | None]
    member: RaftMemberConfig | None = None
    """This node's Raft member configuration, which may not be durable yet."""
    _should_be_manager: bool = False
    """True if this node should be a manager."""
    _node_id: str = ""
    _delay: Duration = SESSION_BACKOFF_INITIAL
    _target: Address = ""
    _leader: Address = ""
    """The leader hint from the last refused join request."""
    _saving: Token = 0
    _deleting: dict[Token, str] = field(default_factory=dict)

    def load(self, disk: Mapping[str, bytes], credentials: Credentials) -> RaftMemberConfig | None:
        """Return the Raft membership to boot with: a saved one, or a founding member's.

        Raises:
            StorageCorrupt: The file is damaged in a way that no crash explains.
        """
        member = read_last_record(disk, MEMBER_FILE, _decode)
        config = self._config
        if member is not None:
            self.member = None if member == _NO_MEMBER else member
        elif MEMBER_FILE in disk:
            return None
        elif config.members:
            self._save_membership(config.bootstrap_member)
        elif credentials.new_swarm is not None:
            founder = Member(1, config.name, config.address, credentials.node_id)
            self._save_membership(RaftMemberConfig(1, (founder,)))
        self._should_be_manager = self.member is not None
        return self.member

    def join(self, node_id: str) -> None:
        """Ask to join the Raft group, unless this node is already a member."""
        self._node_id = node_id
        if not self._should_be_manager:
            self._should_be_manager = True
            self._start_joining()

    def leave(self) -> None:
        """Delete the Raft membership, and then all files that the manager has written."""
        self._should_be_manager = False
        self._out.cancel_timer(_REQUEST_TIMER)
        self.member = None
        self._saving = 0
        if MEMBER_FILE in self._out.files:
            self._deleting[self._write_member_file(_NO_MEMBER)] = MEMBER_FILE
        else:
            self._delete_manager_files()

    @property
    def manager_files(self) -> tuple[str, ...]:
        """The names of the files written by the current manager or an earlier one."""
        return tuple(file for file in self._out.files if file.startswith(MEMBER_FILES))

    @property
    def is_deleting_old_files(self) -> bool:
        """True while files of an earlier membership are being deleted."""
        return bool(self._deleting)

    # ── inputs ───────────────────────────────────────────────────────────────────────────────

    def receive(
        self, source: Address, message: RaftJoined | JoinRaftRefused | MemberHealthCheck
    ) -> None:
        match message:
            case MemberHealthCheck():
                self._out.send(source, MemberHealthy(), Channel.CONTROL)
            case RaftJoined(member):
                if self._needs_membership and source == self._target:
                    self._out.cancel_timer(_REQUEST_TIMER)
                    self._save_membership(member)
            case JoinRaftRefused(leader=leader):
                if self._needs_membership and source == self._target:
                    is_redirect = leader and leader != source
                    self._leader = leader if is_redirect else ""
                    self._out.set_timer(
                        _REQUEST_TIMER, 0 if is_redirect else self._next_backoff_delay()
                    )

    def on_peer_lost(self, target: Address) -> None:
        """Schedule a retry, because the response may have been lost with the connection."""
        if target == self._target and self._needs_membership:
            self._out.set_timer(_REQUEST_TIMER, self._next_backoff_delay())

    def on_written(self, token: Token) -> None:
        if token == self._saving:
            self._saving = 0
            if self.member is not None:
                self._on_joined(self.member)
            return
        file = self._deleting.pop(token, None)
        if file == MEMBER_FILE:
            self._delete_manager_files()
        elif file is not None:
            self._start_joining()

    def request_membership(self) -> None:
        """Send a `JoinRaft` request if this node needs a membership and has no stale files."""
        if not self._needs_membership:
            return
        target = self._leader or self._select_manager()
        self._leader = ""
        if target is None:
            self._out.set_timer(_REQUEST_TIMER, self._next_backoff_delay())
            return
        self._target = target
        request = JoinRaft(self._node_id, self._config.name, self._config.address)
        self._out.send(target, request, Channel.CONTROL)
        self._out.set_timer(_REQUEST_TIMER, JOIN_RESPONSE_TIMEOUT)

    # ── helpers ──────────────────────────────────────────────────────────────────────────────

    @property
    def _needs_membership(self) -> bool:
        return self._should_be_manager and self.member is None and not self.is_deleting_old_files

    def _start_joining(self) -> None:
        if self._needs_membership:
            self._delay = SESSION_BACKOFF_INITIAL
            self.request_membership()

    def _next_backoff_delay(self) -> Duration:
        delay = self._delay
        self._delay = min(2 * delay, SESSION_BACKOFF_MAX)
        return delay

    def _save_membership(self, member: RaftMemberConfig) -> None:
        self.member = member
        self._saving = self._write_member_file(member)

    def _write_member_file(self, member: RaftMemberConfig) -> Token:
        return self._out.write(
            MEMBER_FILE, WriteMode.REPLACE, (msgspec.msgpack.encode(member),), MEMBERSHIP_OWNER
        )

    def _delete_manager_files(self) -> None:
        """Delete the manager's state files, after its Raft membership file has been deleted."""
        for file in self.manager_files:
            self._deleting[self._out.write(file, WriteMode.REMOVE, (), MEMBERSHIP_OWNER)] = file
        self._start_joining()
