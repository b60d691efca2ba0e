"""Runs golden conversations: scripts of commands, each followed by the resulting messages.

A script line is a command; the lines after it that begin with `  ` are its output, which the test
compares. Commands:

    new 3 [key=value …]     members 1 .. 3 (settings as in RaftConfig); timeouts 10, 11, 12 …
    log 2 1 1 2             (before anything else) member 2 starts with a log of these terms
    join 4                  member 4 starts outside the configuration (needs dynamic=yes)
    campaign 1              member 1 stands for election
    elect 1                 the same, and delivers; only the outcome is written
    tick 1 5                five ticks for member 1, delivering after each (`tick all 5`)
    beat 1                  one tick for member 1; its messages are not delivered yet
    propose 1 text          member 1 proposes
    change 1 add 4          … a change: `add`, `learner` or `remove` and an id, several if need be;
                            `joint` or `explicit` before them; or `leave`
    transfer 1 2            member 1 transfers leadership to member 2
    read 2 7                member 2 asks for a read, number 7
    forget 2                member 2 forgets its leader
    snapshot 1 [2]          member 1 takes a snapshot and compacts its log [keeping two entries]
    unreachable 1 2         member 1's transport reports that member 2 is unreachable
    arrived 1 3 / failed 1 3    … that a snapshot for member 3 arrived / failed
    cut 3 / cut 1 4 / heal  isolates member 3 / cuts the link between 1 and 4 / restores all links
    slow 2 / persist 2 [1]  member 2's disk stalls / its writes complete [the oldest one]
    restart 2               member 2 restarts from its disk
    deliver [2 3]           delivers all messages [only those to members 2 and 3]
    quietly …               any command, then delivers; nothing is written
    status                  writes each member's role, log and replication progress
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field

from simswarm.swarm.raft import HardState, RaftConfig, RaftMessage, RawNode, Ready
from simswarm.swarm.raft.membership import (
    LEAVE,
    ChangeKind,
    ConfChange,
    MemberChange,
    Membership,
    Transition,
)
from tests.swarm.raft.disk_image import DiskImage
from tests.swarm.raft.formatting import (
    format_entries,
    format_membership,
    format_message,
    format_progress,
    format_role,
    format_status,
)
from tests.swarm.raft.harness import FixedEntropy, build_log

KINDS = {
    "add": ChangeKind.ADD_VOTER,
    "learner": ChangeKind.ADD_LEARNER,
    "remove": ChangeKind.REMOVE,
}
TRANSITIONS = {"joint": Transition.JOINT, "explicit": Transition.JOINT_EXPLICIT}


@dataclass
class _Host:
    image: DiskImage
    node: RawNode | None = None
    members: Membership | None = None
    """The last configuration that was written to the output."""
    slow: bool = False
    writes: deque[Ready] = field(default_factory=deque)


class Conversation:
    """An interpreter of scripts that records all messages and state changes."""

    def __init__(self) -> None:
        self.hosts: dict[int, _Host] = {}
        self.founders: tuple[int, ...] = ()
        self.settings: dict[str, object] = {}
        self.cut: set[tuple[int, int]] = set()
        self.wire: deque[RaftMessage] = deque()
        self.output: list[str] = []

    def run(self, script: str) -> str:
        """Run a script, and return it with the actual output below each command."""
        written: list[str] = []
        for line in script.splitlines():
            if line.startswith("  "):
                continue
            written.append(line)
            if line and not line.startswith("#"):
                self.output = []
                self.execute(*line.split())
                written += [f"  {output_line}" for output_line in self.output]
        return "\n".join(written) + "\n"

    def execute(self, command: str, *words: str) -> None:
        getattr(self, f"do_{command}")(*words)
        for host in self.hosts.values():
            if host.node is not None:
                host.node.check_invariants()

    # ── commands ─────────────────────────────────────────────────────────────────────────────

    def do_new(self, size: str, *settings: str) -> None:
        for setting in settings:
            key, value = setting.split("=")
            self.settings[key] = value == "yes" if value in ("yes", "no") else int(value)
        self.hosts = {id: _Host(DiskImage()) for id in range(1, int(size) + 1)}
        self.founders = tuple(self.hosts)

    def do_log(self, id: str, *terms: str) -> None:
        entries = build_log(int(term) for term in terms)
        self.hosts[int(id)].image = DiskImage(HardState(entries[-1].term, 0, 0), list(entries))

    def do_join(self, id: str) -> None:
        self.hosts[int(id)] = _Host(DiskImage())

    def do_campaign(self, id: str) -> None:
        self.node(int(id)).campaign()
        self.collect(int(id))

    def do_elect(self, id: str) -> None:
        self.do_campaign(id)
        self.do_deliver()
        self.output = [line for line in self.output if " is leader " in line]

    def do_tick(self, who: str, times: str) -> None:
        for _ in range(int(times)):
            for id in self.hosts if who == "all" else (int(who),):
                self.node(id).tick()
                self.collect(id)
            self.do_deliver()

    def do_beat(self, id: str) -> None:
        self.node(int(id)).tick()
        self.collect(int(id))

    def do_propose(self, id: str, text: str) -> None:
        index = self.node(int(id)).propose(text.encode())
        self.output.append("refused" if index is None else f"taken as {index}")
        self.collect(int(id))

    def do_change(self, id: str, *words: str) -> None:
        wanted = _parse_change(list(words))
        why = self.node(int(id)).conf_change_refusal(wanted)
        index = self.node(int(id)).propose_conf_change(wanted)
        self.output.append(f"refused: {why}" if index is None else f"taken as {index}")
        self.collect(int(id))

    def do_transfer(self, id: str, target: str) -> None:
        if not self.node(int(id)).transfer_leadership(int(target)):
            self.output.append("refused")
        self.collect(int(id))

    def do_read(self, id: str, number: str) -> None:
        if not self.node(int(id)).read_index(int(number)):
            self.output.append("refused: no leader is known")
        self.collect(int(id))

    def do_forget(self, id: str) -> None:
        if not self.node(int(id)).forget_leader():
            self.output.append("refused")
        self.collect(int(id))

    def do_snapshot(self, id: str, keep: str = "0") -> None:
        node = self.node(int(id))
        made = node.make_snapshot(b"the state at %d" % node.raft.applied)
        self.hosts[int(id)].image.compact(made, int(keep))
        node.compact(made.index - int(keep))
        self.output.append(f"covers everything up to {made.index}/t{made.term}")

    def do_unreachable(self, id: str, peer: str) -> None:
        self.node(int(id)).report_unreachable(int(peer))
        self.collect(int(id))

    def do_arrived(self, id: str, peer: str) -> None:
        self.node(int(id)).report_snapshot(int(peer), arrived=True)

    def do_failed(self, id: str, peer: str) -> None:
        self.node(int(id)).report_snapshot(int(peer), arrived=False)

    def do_cut(self, id: str, *others: str) -> None:
        one = int(id)
        for other in map(int, others) if others else self.hosts:
            self.cut |= {(one, other), (other, one)}

    def do_heal(self) -> None:
        self.cut.clear()

    def do_slow(self, id: str) -> None:
        self.hosts[int(id)].slow = True

    def do_persist(self, id: str, writes: str = "") -> None:
        if not writes:
            self.hosts[int(id)].slow = False
        self.flush(int(id), int(writes or 0))
        self.collect(int(id))

    def do_restart(self, id: str) -> None:
        host = self.hosts[int(id)]
        host.writes.clear()
        host.slow = False
        host.node = None
        self.collect(int(id))

    def do_deliver(self, *only: str) -> None:
        for id in self.hosts:
            self.collect(id)
        waiting: deque[RaftMessage] = deque()
        while self.wire:
            message = self.wire.popleft()
            if only and str(message.target) not in only:
                waiting.append(message)
                continue
            self.output.append(format_message(message))
            if (message.source, message.target) in self.cut:
                self.output[-1] += "  ×"
                continue
            self.node(message.target).step(message)
            self.collect(message.target)
        self.wire = waiting

    def do_quietly(self, *words: str) -> None:
        self.execute(*words)
        self.do_deliver()
        self.output = []

    def do_status(self) -> None:
        for id in self.hosts:
            node = self.node(id)
            self.output.append(format_status(node))
            learners = node.raft.membership.learners
            for peer, seen in node.raft.progress.items():
                if peer != id:
                    self.output.append(
                        f"    {format_progress(peer, seen, is_learner=peer in learners)}"
                    )

    # ── the owner's part ─────────────────────────────────────────────────────────────────────

    def node(self, id: int) -> RawNode:
        host = self.hosts[id]
        if host.node is None:
            host.node = RawNode(
                RaftConfig(id, self.founders, **self.settings),  # type: ignore[arg-type]
                FixedEntropy(id - 1),
                hard_state=host.image.hard_state,
                entries=host.image.entries,
                snapshot=host.image.snapshot,
            )
            host.members = host.node.raft.membership
        return host.node

    def collect(self, id: int) -> None:
        node, host = self.node(id), self.hosts[id]
        while node.has_ready():
            batch = node.ready()
            if batch.soft is not None:
                self.output.append(format_role(id, batch.soft))
            if batch.snapshot is not None:
                self.output.append(f"{id} loads {batch.snapshot.data.decode()}")
            if batch.committed:
                self.output.append(f"{id} applies {format_entries(batch.committed)}")
            if node.raft.membership != host.members:
                host.members = node.raft.membership
                self.output.append(f"{id} has {format_membership(host.members)}")
            for read in batch.read_states:
                answer = "has failed" if read.index is None else f"is answered at {read.index}"
                self.output.append(f"{id}: read {read.request} {answer}")
            self.wire.extend(out.message for out in batch.messages if not out.durable_first)
            host.writes.append(batch)
            if not host.slow:
                self.flush(id)
        if node.raft.fatal_error:
            self.output.append(f"{id} stops: {node.raft.fatal_error}")

    def flush(self, id: int, writes: int = 0) -> None:
        """Complete a member's oldest `writes` writes, or all of its writes by default."""
        host = self.hosts[id]
        left = 0 if not writes else len(host.writes) - writes
        while len(host.writes) > left:
            batch = host.writes.popleft()
            host.image.write(batch.hard_state, batch.entries, batch.snapshot)
            self.wire.extend(out.message for out in batch.messages if out.durable_first)
            last = batch.entries[-1] if batch.entries else batch.snapshot
            if last is not None:
                self.node(id).persisted(last.term, last.index)


def _parse_change(words: list[str]) -> ConfChange:
    if words == ["leave"]:
        return LEAVE
    how = TRANSITIONS.get(words[0], Transition.AUTO)
    if words[0] in TRANSITIONS:
        words = words[1:]
    pairs = zip(words[::2], words[1::2], strict=True)
    return ConfChange(tuple(MemberChange(KINDS[kind], int(id)) for kind, id in pairs), how)
