"""A Raft group without a swarm, with a list as its state machine and unencrypted disks.

Writes complete and messages are delivered immediately and in order. Messages to a member that is
down are lost.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from typing import Any

import msgspec

from simswarm.swarm.base.effects import (
    Channel,
    Halt,
    Observe,
    Outbox,
    Send,
    SetTimer,
    Write,
    WriteMode,
    Written,
)
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.records import frame_file
from simswarm.swarm.base.time import SECOND, Now
from simswarm.swarm.model.config import Member
from simswarm.swarm.raft import Entry, EntryKind, RaftConfig, ReadState, SoftState
from simswarm.swarm.raftmember.consensus import REMOVED, Consensus, GroupSettings
from simswarm.swarm.raftmember.group import Capture
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.consensus import TransportMessage

TICK = SECOND
CAMPAIGNER = "a"


def address(name: str) -> str:
    return f"{name}:2377"


class Player:
    """One member, its disk and its machine."""

    def __init__(self, name: str, raft_id: int) -> None:
        self.member = Member(raft_id, name, address(name))
        self.files: dict[str, list[bytes]] = {}
        self.boots = 0
        self.items: list[bytes] = []
        self.index = 0
        self.reads: list[ReadState] = []
        self.roles: list[SoftState] = []
        self.trace: list[tuple[str, dict[str, Any]]] = []
        self.halted = ""
        self.tick_at = 0
        self.consensus: Consensus | None = None
        self.out: Outbox

    def image(self) -> Mapping[str, bytes]:
        return {name: frame_file(tuple(records)) for name, records in self.files.items()}

    # the machine

    def apply(self, entry: Entry) -> None:
        self.index = entry.index
        if entry.data and entry.kind is EntryKind.NORMAL:
            self.items.append(entry.data)

    def capture(self) -> Capture:
        yield from ()
        return msgspec.msgpack.encode(self.items)

    def restore(self, index: int, data: bytes) -> None:
        self.items = [bytes(item) for item in msgspec.msgpack.decode(data)]
        self.index = index

    # the owner

    def on_soft_state(self, soft: SoftState) -> None:
        self.roles.append(soft)

    def on_read(self, state: ReadState) -> None:
        self.reads.append(state)

    def on_members_changed(self) -> None:
        pass

    def on_removed(self) -> None:
        self.out.halt(REMOVED)

    def on_idle(self) -> bool:
        return False


class Band:
    """A group of players; the founders know each other from the start."""

    def __init__(self, founders: str = "abc", **settings: Any) -> None:
        self.now = 0
        self.raft = settings.pop("raft", {})
        self.settings = {"dynamic": True, "encrypted": False, **settings}
        self.founders = founders
        self.players: dict[str, Player] = {}
        self.wire: deque[tuple[str, Send]] = deque()
        self.sent: list[tuple[str, Send]] = []
        for name in founders:
            self.start(name)
        self.settle()

    def __getitem__(self, name: str) -> Consensus:
        consensus = self.players[name].consensus
        assert consensus is not None
        return consensus

    @property
    def leader(self) -> str:
        leading = [
            name
            for name, player in self.players.items()
            if player.consensus and player.consensus.raw.raft.role.name == "LEADER"
        ]
        assert leading
        return max(leading, key=lambda name: self[name].raw.raft.term)

    def member(self, name: str) -> Member:
        return Member(ord(name) - ord("a") + 1, name, address(name))

    def start(self, name: str) -> None:
        """Boot a member: a newcomer knows the founders alone."""
        player = self.players.get(name)
        if player is None:
            player = self.players[name] = Player(name, self.member(name).raft_id)
        player.boots += 1
        player.items, player.index, player.halted = [], 0, ""
        player.out = Outbox(codec.encode, Now(self.now, self.now))
        options = dict(self.settings)
        founders = tuple(self.member(founder) for founder in self.founders)
        config = RaftConfig(
            player.member.raft_id,
            tuple(founder.raft_id for founder in founders),
            dynamic=options.pop("dynamic"),
            **self.raft,
        )
        player.consensus = Consensus(
            GroupSettings(config, founders, tick=TICK, **options),
            player.image(),
            player.out,
            Entropy(7, f"/{name}/{player.boots}"),
            state_machine=player,
            owner=player,
        )
        player.consensus.boot(name == CAMPAIGNER and player.boots == 1)
        self.finish(player)

    def stop(self, name: str) -> None:
        self.players[name].consensus = None

    def finish(self, player: Player) -> None:
        """End a step: what it asked for happens, writes at once."""
        writes: list[Write] = []
        assert player.consensus is not None
        player.consensus.process_ready()
        player.consensus.check_invariants()
        for effect in player.out.drain():
            match effect:
                case Send():
                    self.sent.append((player.member.name, effect))
                    self.wire.append((player.member.name, effect))
                case Write():
                    writes.append(effect)
                case SetTimer(key, at) if key.name == "tick":
                    player.tick_at = at
                case Observe(kind, fields):
                    player.trace.append((kind, dict(fields)))
                case Halt(reason):
                    player.halted, player.consensus = reason, None
                    return
        for write in writes:
            self.end(player, write)

    def end(self, player: Player, write: Write) -> None:
        if write.mode is WriteMode.REMOVE:
            player.files.pop(write.file, None)
        elif write.mode is WriteMode.REPLACE:
            player.files[write.file] = list(write.records)
        else:
            player.files.setdefault(write.file, []).extend(write.records)
        if player.consensus is not None:
            player.consensus.on_write_completed(Written(write.token, None, write.owner))
            self.finish(player)

    def settle(self) -> None:
        while self.wire:
            source, send = self.wire.popleft()
            for player in self.players.values():
                if player.member.address == send.target and player.consensus is not None:
                    message = codec.decode(send.frame)
                    if isinstance(message, TransportMessage):
                        player.consensus.receive_transport(address(source), message)
                    else:
                        player.consensus.receive(address(source), message)
                    self.finish(player)

    def advance(self, ticks: int, but: str = "") -> None:
        """Let time pass for all but those who stand still."""
        end = self.now + ticks * TICK
        while True:
            self.settle()
            due = [
                (player.tick_at, name)
                for name, player in self.players.items()
                if player.consensus is not None and name not in but and player.tick_at <= end
            ]
            if not due:
                break
            at, name = min(due)
            self.now = max(self.now, at)
            player = self.players[name]
            player.out.now = Now(self.now, self.now)
            self[name].on_timer("tick")
            self.finish(player)
        self.now = end
        for player in self.players.values():
            player.out.now = Now(self.now, self.now)

    def write(self, *items: bytes) -> None:
        for item in items:
            assert self[self.leader].raw.propose(item) is not None
            self.finish(self.players[self.leader])
            self.settle()

    def change(self, change: Any, newcomers: str = "") -> None:
        """Change the membership, and wait until it has come to everybody."""
        leader = self.leader
        members = tuple(self.member(name) for name in newcomers)
        assert self[leader].propose_change(change, members) is not None
        self.finish(self.players[leader])
        self.advance(3)

    def chunks(self) -> int:
        return sum(send.channel is Channel.BULK for _, send in self.sent)
