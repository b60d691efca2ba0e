"""Obtains a node's membership in the Raft group, and deletes it when the node is demoted.

    join ──> delete files of an earlier membership ──> ask a manager ──RaftJoined──> save it
                                                       ^ refused, silent │             │ durable
                                                       └──── later ──────┘             v
                                                                              the manager starts
    leave ──> empty the file `membership` ──durable──> delete the manager's files

A node that has given up its membership keeps an empty one in the file: only a node that never was a
member uses the one that the bootstrap list has for it.

Invariants:
    I1. A manager runs only with a durable membership, which is deleted before the log that belongs
        to it: a member that has forgotten its votes must not come back.
    I2. No file of an earlier membership is left when a new one begins.

Source: swarmkit node/node.go (superviseManager, runManager), manager/state/raft/raft.go
(joinCluster).
Not here: when a node becomes a manager (`swarm_lifecycle.py`), the manager that admits members
(`manager/raft_membership.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

import msgspec

from simswarm.swarm.base.effects import Address, Channel, Outbox, TimerKey, Token, WriteMode
from simswarm.swarm.base.records import newest_value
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
_ASK = TimerKey(MEMBERSHIP_OWNER, 0, "ask")
ANSWER_TIMEOUT: Duration = 25 * SECOND
"""Source: swarmkit manager/state/raft/raft.go (reqTimeout)."""

_NO_MEMBER = RaftMemberConfig(0, ())

_decode = msgspec.msgpack.Decoder(RaftMemberConfig).decode


@dataclass(slots=True, eq=False, repr=False)
class RaftMembershipClient:
    """Asks for a membership in the Raft group, and stores it."""

    _config: NodeConfig
    _out: Outbox
    _on_joined: Callable[[RaftMemberConfig], None]
    """Called when a membership is durable, so that the manager may start."""
    _select_manager: Callable[[], Address | None]
    member: RaftMemberConfig | None = None
    """The membership; it may not be durable yet."""
    _wanted: bool = False
    """This node should be a manager."""
    _node_id: str = ""
    _delay: Duration = SESSION_BACKOFF_INITIAL
    _target: Address = ""
    _leader: Address = ""
    """The leader according to the last refusal."""
    _saving: Token = 0
    _deleting: dict[Token, str] = field(default_factory=dict)

    def load(self, disk: Mapping[str, bytes], own: Credentials) -> RaftMemberConfig | None:
        """Return the membership at boot: that of an earlier boot, or of a founder of the swarm.

        Raises:
            StorageCorrupt: the file is damaged in a way that no crash explains.
        """
        member, config = newest_value(disk, MEMBER_FILE, _decode), self._config
        if member is not None:
            self.member = None if member == _NO_MEMBER else member
        elif MEMBER_FILE in disk:
            return None
        elif config.members:
            self._save(config.bootstrap_member)
        elif own.new_swarm is not None:
            founder = Member(1, config.name, config.address, own.node_id)
            self._save(RaftMemberConfig(1, (founder,)))
        self._wanted = self.member is not None
        return self.member

    def join(self, node_id: str) -> None:
        """Obtain a membership, unless this node has one."""
        self._node_id = node_id
        if not self._wanted:
            self._wanted = True
            self._begin()

    def leave(self) -> None:
        """Give up the membership, and delete everything that the manager has written."""
        self._wanted = False
        self._out.cancel_timer(_ASK)
        self.member = None
        self._saving = 0
        if MEMBER_FILE in self._out.files:
            self._deleting[self._write(_NO_MEMBER)] = MEMBER_FILE
        else:
            self._clear()

    @property
    def manager_files(self) -> tuple[str, ...]:
        """The files of the present manager, or of an earlier one."""
        return tuple(file for file in self._out.files if file.startswith(MEMBER_FILES))

    @property
    def is_clearing(self) -> bool:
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
                if self._is_asking and source == self._target:
                    self._out.cancel_timer(_ASK)
                    self._save(member)
            case JoinRaftRefused(leader=leader):
                if self._is_asking and source == self._target:
                    elsewhere = leader and leader != source
                    self._leader = leader if elsewhere else ""
                    self._out.set_timer(_ASK, 0 if elsewhere else self._next_delay())

    def peer_lost(self, target: Address) -> None:
        """Ask again later: the answer may have been lost with the stream."""
        if target == self._target and self._is_asking:
            self._out.set_timer(_ASK, self._next_delay())

    def written(self, token: Token) -> None:
        if token == self._saving:
            self._saving = 0
            if self.member is not None:
                self._on_joined(self.member)
            return
        file = self._deleting.pop(token, None)
        if file == MEMBER_FILE:
            self._clear()
        elif file is not None:
            self._begin()

    def ask(self) -> None:
        """Ask a manager for a membership, if one is wanted and can be used."""
        if not self._is_asking:
            return
        target = self._leader or self._select_manager()
        self._leader = ""
        if target is None:
            self._out.set_timer(_ASK, self._next_delay())
            return
        self._target = target
        request = JoinRaft(self._node_id, self._config.name, self._config.address)
        self._out.send(target, request, Channel.CONTROL)
        self._out.set_timer(_ASK, ANSWER_TIMEOUT)

    # ── parts ────────────────────────────────────────────────────────────────────────────────

    @property
    def _is_asking(self) -> bool:
        return self._wanted and self.member is None and not self.is_clearing

    def _begin(self) -> None:
        if self._is_asking:
            self._delay = SESSION_BACKOFF_INITIAL
            self.ask()

    def _next_delay(self) -> Duration:
        delay = self._delay
        self._delay = min(2 * delay, SESSION_BACKOFF_MAX)
        return delay

    def _save(self, member: RaftMemberConfig) -> None:
        self.member = member
        self._saving = self._write(member)

    def _write(self, member: RaftMemberConfig) -> Token:
        return self._out.write(
            MEMBER_FILE, WriteMode.REPLACE, (msgspec.msgpack.encode(member),), MEMBERSHIP_OWNER
        )

    def _clear(self) -> None:
        """Delete the manager's files, now that its membership is deleted."""
        for file in self.manager_files:
            self._deleting[self._out.write(file, WriteMode.REMOVE, (), MEMBERSHIP_OWNER)] = file
        self._begin()
