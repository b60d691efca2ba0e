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
from simswarm.swarm.raftmember.consensus import REMOVED, Consensus
from simswarm.swarm.raftmember.group import Capture, GroupSettings
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.consensus import TransportMessage

TICK = SECOND
CAMPAIGNER = "a"


def address(name: str) -> str:
    return f"{name}:2377"


class ListStateMachine:
    """A member's state machine, which appends entries to a list, with its disk and callbacks."""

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

    # the state machine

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


class ConsensusGroup:
    """A group of `Consensus` instances, in which the founders are the initial configuration."""

    def __init__(self, founders: str = "abc", **settings: Any) -> None:
        self.now = 0
        self.raft = settings.pop("raft", {})
        self.settings = {"dynamic": True, "encrypted": False, **settings}
        self.founders = founders
        self.machines: dict[str, ListStateMachine] = {}
        self.wire: deque[tuple[str, Send]] = deque()
        self.sent: list[tuple[str, Send]] = []
        for name in founders:
            self.start(name)
        self.settle()

    def __getitem__(self, name: str) -> Consensus:
        consensus = self.machines[name].consensus
        assert consensus is not None
        return consensus

    @property
    def leader(self) -> str:
        leading = [
            name
            for name, machine in self.machines.items()
            if machine.consensus and machine.consensus.raw.raft.role.name == "LEADER"
        ]
        assert leading
        return max(leading, key=lambda name: self[name].raw.raft.term)

    def member(self, name: str) -> Member:
        return Member(ord(name) - ord("a") + 1, name, address(name))

    def start(self, name: str) -> None:
        """Boot a member. A new member starts with only the founders in its configuration."""
        machine = self.machines.get(name)
        if machine is None:
            machine = self.machines[name] = ListStateMachine(name, self.member(name).raft_id)
        machine.boots += 1
        machine.items, machine.index, machine.halted = [], 0, ""
        machine.out = Outbox(codec.encode, Now(self.now, self.now))
        options = dict(self.settings)
        founders = tuple(self.member(founder) for founder in self.founders)
        config = RaftConfig(
            machine.member.raft_id,
            tuple(founder.raft_id for founder in founders),
            dynamic=options.pop("dynamic"),
            **self.raft,
        )
        machine.consensus = Consensus(
            GroupSettings(config, founders, tick=TICK, **options),
            machine.image(),
            machine.out,
            Entropy(7, f"/{name}/{machine.boots}"),
            state_machine=machine,
            owner=machine,
        )
        machine.consensus.boot(name == CAMPAIGNER and machine.boots == 1)
        self.finish_step(machine)

    def stop(self, name: str) -> None:
        self.machines[name].consensus = None

    def finish_step(self, machine: ListStateMachine) -> None:
        """Perform the effects of a member's step, and complete its writes immediately."""
        writes: list[Write] = []
        assert machine.consensus is not None
        machine.consensus.process_ready()
        machine.consensus.check_invariants()
        for effect in machine.out.drain():
            match effect:
                case Send():
                    self.sent.append((machine.member.name, effect))
                    self.wire.append((machine.member.name, effect))
                case Write():
                    writes.append(effect)
                case SetTimer(key, at) if key.name == "tick":
                    machine.tick_at = at
                case Observe(record):
                    machine.trace.append((record.kind, dict(record.fields)))
                case Halt(reason):
                    machine.halted, machine.consensus = reason, None
                    return
        for write in writes:
            self.complete_write(machine, write)

    def complete_write(self, machine: ListStateMachine, write: Write) -> None:
        if write.mode is WriteMode.REMOVE:
            machine.files.pop(write.file, None)
        elif write.mode is WriteMode.REPLACE:
            machine.files[write.file] = list(write.records)
        else:
            machine.files.setdefault(write.file, []).extend(write.records)
        if machine.consensus is not None:
            machine.consensus.on_write_completed(Written(write.token, None, write.owner))
            self.finish_step(machine)

    def settle(self) -> None:
        while self.wire:
            source, send = self.wire.popleft()
            for machine in self.machines.values():
                if machine.member.address == send.target and machine.consensus is not None:
                    message = codec.decode(send.frame)
                    if isinstance(message, TransportMessage):
                        machine.consensus.receive_transport(address(source), message)
                    else:
                        machine.consensus.receive(address(source), message)
                    self.finish_step(machine)

    def advance(self, ticks: int, paused: str = "") -> None:
        """Advance the clock by `ticks`. The members in `paused` don't tick."""
        end = self.now + ticks * TICK
        while True:
            self.settle()
            due = [
                (machine.tick_at, name)
                for name, machine in self.machines.items()
                if machine.consensus is not None and name not in paused and machine.tick_at <= end
            ]
            if not due:
                break
            at, name = min(due)
            self.now = max(self.now, at)
            machine = self.machines[name]
            machine.out.now = Now(self.now, self.now)
            self[name].on_timer("tick")
            self.finish_step(machine)
        self.now = end
        for machine in self.machines.values():
            machine.out.now = Now(self.now, self.now)

    def write(self, *items: bytes) -> None:
        for item in items:
            assert self[self.leader].raw.propose(item) is not None
            self.finish_step(self.machines[self.leader])
            self.settle()

    def change(self, change: Any, newcomers: str = "") -> None:
        """Propose a membership change, and advance the clock so that all members apply it."""
        leader = self.leader
        members = tuple(self.member(name) for name in newcomers)
        assert self[leader].propose_change(change, members) is not None
        self.finish_step(self.machines[leader])
        self.advance(3)

    def count_chunks(self) -> int:
        return sum(send.channel is Channel.BULK for _, send in self.sent)
