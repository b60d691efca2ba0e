"""Test oracles that check Raft's invariants after every step of every member.

The rules that every run checks come from `simswarm/check/raft/` (`safety`, `durability`,
`rules`), and those for a single step of one member from `steps/`. This module adds the checks that
need a hunt's reference state machine, or its guarantee that no member returns without its disk:

    terms never decrease                 also across crashes
    durable data is read back            after a crash or a deletion          disk_checks.py
    only elected leaders are followed    each in its own term
    commits need a current-term entry    a leader serves no read before it has committed one
    entries come from leaders            a member writes only entries that the term's leader had
    durable index is correct             entries that a member considers durable are on its disk
    follower progress is correct         entries that a leader considers replicated equal its own
    applied entries match the log        on every member
    exactly once                         a numbered command takes effect once
    members agree on the configuration   after the same entry
    quorums overlap                      those of the election and of the committed configuration
    snapshots match the log              registers, sessions, membership, term
    a lease is exclusive                 no member was elected in a later term, in simulated time
    every read is answered               or fails; no member forgets one
    no conflict with committed entries   between a member and its leader
    few probes per term                  a leader skips whole terms            probe_checks.py
    no endless loop                      steps and pending messages are bounded

Responses to clients are checked in `clients.py`, and recovery in `recovery.py`. The first violation
ends the run by raising `InvariantViolated`. Hunt files refer to invariants by these names.

Invariants:
    I1. Oracles read members and never change them.
    I2. A step costs O(1), unless it has votes, new entries, commits or applied entries.

Source: raft-and-faults catalogue of invariants I1 to I19; PAPER figure 3; THESIS 3.10, 4, 5, 6.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field

from simswarm.check.raft.ballots import VoteTracker
from simswarm.check.raft.durability import DurableBeforeAcknowledged
from simswarm.check.raft.rules import (
    RaftRules,
    TrackedMember,
    format_config,
    quorums_overlap,
)
from simswarm.check.raft.safety import EntryHeader, RaftSafety, TrackedLog, decode_record_headers
from simswarm.hunt.raft.disk_checks import DiskChecker
from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.probe_checks import ProbeChecker
from simswarm.hunt.raft.reference import ReferenceModel
from simswarm.hunt.raft.steps.checked_node import CheckedNode
from simswarm.hunt.raft.violations import Checks, raise_violation, violated
from simswarm.hunt.raft.watchdog import CHECK_EVERY, StepAndEventLimit
from simswarm.swarm.base.effects import (
    Call,
    Deliver,
    Effect,
    Input,
    Send,
    Write,
    WriteMode,
    Written,
)
from simswarm.swarm.base.trace.consensus import RaftRoleChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.raft import (
    Entry,
    EntryKind,
    Log,
    Membership,
    Raft,
    RequestVote,
    RequestVoteReply,
    Role,
    reads,
)
from simswarm.swarm.raft import membership as members
from simswarm.swarm.raft.messages import NO_LEADER, AppendEntriesReply, HardState
from simswarm.swarm.raftmember.group import decode_snapshot_content
from simswarm.swarm.raftmember.keys import KEYS_FILE
from simswarm.swarm.raftmember.wal import is_segment_file
from simswarm.swarm.wire.codec import decode_term, peek_tag, tags
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.world import SimulatedWorld

VOTE_REQUEST, VOTE, ACKNOWLEDGEMENT = tags(RequestVote, RequestVoteReply, AppendEntriesReply)
_RULES = (
    "durable data is read back",
    "only elected leaders are followed",
    "commits need a current-term entry",
    "entries come from leaders",
    "durable index is correct",
    "follower progress is correct",
    "applied entries match the log",
    "exactly once",
    "members agree on the configuration",
    "quorums overlap",
    "snapshots match the log",
    "a lease is exclusive",
    "every read is answered",
    "no conflict with committed entries",
    "few probes per term",
    "no endless loop",
)


@dataclass(slots=True, eq=False, repr=False)
class MemberState:
    """A member's state after its last step, kept to detect what the next step changes."""

    name: str
    node: HuntNode = field(init=False)
    checked: CheckedNode = field(init=False)
    raft: Raft = field(init=False)
    log: Log = field(init=False)
    followed: TrackedLog = field(init=False)
    member: TrackedMember = field(init=False)
    led: int = 0
    """The term in which the member was the leader after its last step, or 0 if it wasn't."""
    transferee: int = 0
    config: Membership = field(init=False)
    snapshot: object = None
    kept: int = 0
    """The number of log entries that were durable when the member last crashed."""


class Oracles:
    """An observer that checks Raft's safety invariants on every member of a simulated group."""

    def __init__(
        self, plan: Plan, network_faults: Mapping[int, None], world: SimulatedWorld
    ) -> None:
        """Set up the checks. `network_faults` is a live view of the active network faults."""
        self.safety = RaftSafety(lambda: world.now)
        self.durability = DurableBeforeAcknowledged(lambda: world.now)
        self.ballots = VoteTracker(violated)
        self.rules = RaftRules(self.safety, self.durability, self.ballots)
        initial_members = range(1, plan.members + 1)
        has_snapshots = plan.snapshot_every > 0
        self.reference = ReferenceModel(initial_members, plan.session_life, snapshots=has_snapshots)
        checks = self._checks = Checks(*_RULES)
        self._require = checks.require
        self._work_limit = StepAndEventLimit(plan, world, checks)
        self._steps = 0
        self._network_faults = network_faults
        self._reads_without_log = plan.reads != "log"
        self._leases = plan.reads == "lease"
        self._probes = ProbeChecker(checks)
        self._disks = DiskChecker(plan, checks)
        self._states = {name: MemberState(name) for name in plan.machines}
        self._checked_nodes: list[CheckedNode] = []
        """The node of each start of a member."""
        self._joint_term = 0
        """The term of the entry that began the last joint configuration."""
        self._commit_term = 0
        """The term of the leader that committed last."""
        self._config_term = 0
        """The term in which the latest configuration was committed."""
        self._leaders: dict[int, int] = {}
        """Term → id of its leader; `_newest` is the newest such term."""
        self._newest = 0
        self._ends: dict[int, int] = {}
        """The last known index in the log of each term's leader."""
        self.counters: dict[str, int] = {"elections": 0, "commits": 0}
        """Number of occurrences of each event that hunts should reach sometimes."""
        self._invariants = (*self.safety.invariants, self.durability, *self.rules.invariants)
        for invariant in self._invariants:
            invariant.announce = raise_violation

    @property
    def checked(self) -> dict[str, int]:
        """The number of times that each invariant was checked."""
        counts = Counter({invariant.name: invariant.checked for invariant in self._invariants})
        counts["terms never decrease"] = self.ballots.compared
        counts.update(self._checks.counts)
        for node in self._checked_nodes:
            counts.update(node.count_checks())
        return dict(counts)

    def count(self, event_name: str) -> None:
        """Increment the coverage counter of a notable event, such as "snapshot installed"."""
        self.counters[event_name] = self.counters.get(event_name, 0) + 1

    # ── called by the world ──────────────────────────────────────────────────────────────────

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Check a member that has just booted from its disk."""
        node = host.node
        if not isinstance(node, HuntNode):
            self.count("disk refused")
            return
        state = self._states[host.name]
        raft = node.raw.raft
        assert isinstance(node.raw, CheckedNode), "the oracles need members that check their steps"
        state.node = node
        state.checked = node.raw
        self._checked_nodes.append(node.raw)
        state.raft = raft
        state.log = raft.log
        state.led = 0
        state.config = raft.membership
        state.snapshot = None
        state.followed = self.safety.on_boot(host.name, node.consensus.recovered)
        self.durability.on_boot(host.name, node.consensus.recovered)
        if state.kept:
            kept = state.kept
            recovered = self.durability.get_durable_index(host.name)
            text = "{} had {} durable entries when it crashed, but recovered only {}"
            self._require(
                "durable data is read back", recovered >= kept, text, host.name, kept, recovered
            )
        self.ballots.on_boot(host.name, raft.term, raft.vote)
        if any(type(effect) is Write for effect in effects) and node.consensus.recovered:
            self.count("torn tail cut")
        state.member = self.rules.on_boot(host.name, raft, 0)
        self._check_member_after_step(state, effects)
        if state.checked.violation is not None:
            raise state.checked.violation

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        """Check the invariants after a member has handled an input, before its I/O is performed."""
        self._steps += 1
        if not self._steps % CHECK_EVERY:
            self._work_limit.check(self._steps, self.safety.committed)
        state = self._states[host.name]
        tag = 0
        if type(input) is Deliver:
            tag = peek_tag(input.frame)
        elif type(input) is Written:
            self.rules.on_write_completed(host.name, input)
            if input.error is None:
                self._check_durable_index(state)
                self._disks.check(host, state.node, input, effects)
            else:
                self.count("write failed")
        if self._leases and state.led and reads.has_lease(state.raft):
            led = state.led
            newest = self._newest
            text = "{} holds a lease for term {}, but term {} already has a leader"
            self._require("a lease is exclusive", led >= newest, text, state.name, led, newest)
        self._check_member_after_step(state, effects)
        if tag == ACKNOWLEDGEMENT and state.led and type(input) is Deliver:
            self._check_follower_progress(state, input)
            self._probes.check(state.name, state.raft, self._states[input.source].raft.id)
        elif type(input) is Call and self._reads_without_log:
            forgotten = state.node.find_dropped_read()
            text = "{} dropped read {}, for which a client is still waiting"
            self._require("every read is answered", not forgotten, text, state.name, forgotten)
        # Last, because harm that shows in the same step says more than the rule that it breaks.
        if state.checked.violation is not None:
            raise state.checked.violation

    def on_record(self, record: TraceRecord) -> None:
        """Increment the election counter if the trace record reports a new leader."""
        if isinstance(record, RaftRoleChanged) and record.role == "leader":
            self.counters["elections"] += 1

    def on_crash(self, host: Host) -> None:
        """Record a crash: messages that have not been sent are lost."""
        self.rules.on_crash(host.name)
        state = self._states[host.name]
        durable = self.durability.get_durable_index(host.name)
        if state.node.wal.is_deferring:
            # A leader's snapshot is being written; once durable, it replaces the log.
            durable = min(durable, state.log.persisted)
        state.kept = durable

    # ── one step ─────────────────────────────────────────────────────────────────────────────

    def _check_member_after_step(self, state: MemberState, effects: list[Effect]) -> None:
        raft = state.raft
        node = state.node
        name = state.name
        if effects:
            self._on_effects(state, effects)
        error = raft.fatal_error
        self._require("no conflict with committed entries", not error, "{}: {}", name, error)
        leads = raft.role is Role.LEADER
        won = leads and state.led != raft.term
        if won:
            self._on_leader_elected(state)
        if won or state.log.committed != state.followed.commit:
            self._on_commit(state)
        if node.wal.deferred is None:
            self.rules.check_after_step(state.member)
        reconfigured = bool(node.restored or node.applied) and self._check_applied_entries(state)
        if reconfigured or raft.membership is not state.config:
            self._check_applied_configuration(state)
        if raft.snapshot is not state.snapshot:
            self._on_snapshot(state)
        if leads:
            self._on_leader(state)
        else:
            state.led = 0
            if raft.leader != NO_LEADER:
                holds = self._leaders.get(raft.term) == raft.leader
                rule = "only elected leaders are followed"
                text = "{} follows m{}, which was not elected leader of term {}"
                self._require(rule, holds, text, name, raft.leader, raft.term)
        if node.served:
            self._check_served_reads(state)

    def _on_leader(self, state: MemberState) -> None:
        raft = state.raft
        self._ends[raft.term] = state.log.last_index
        if raft.transferee != state.transferee:
            if state.transferee and state.led == raft.term:
                self.count("transfer abandoned")
            state.transferee = raft.transferee
        state.led = raft.term

    def _on_effects(self, state: MemberState, effects: list[Effect]) -> None:
        # Order matters: a message may depend on a write from the same step.
        for effect in effects:
            if type(effect) is Send:
                self.rules.on_send(state.name, effect)
            elif type(effect) is Write:
                if effect.mode is WriteMode.REPLACE and effect.file == KEYS_FILE:
                    self.count("keys written anew")
                elif effect.mode is WriteMode.REPLACE and is_segment_file(effect.file):
                    self.count("segment begun")
                if write := state.node.wal.get_plaintext_write(effect):
                    self._on_log_write(state, write)

    def _on_log_write(self, state: MemberState, write: Write) -> None:
        heads = decode_record_headers(write.records)
        followed = state.followed
        for head in heads:
            if type(head) is HardState:
                self.ballots.on_write_requested(state.name, head, write.token)
            elif type(head) is EntryHeader:
                self._on_entry(state, head)
        if heads and type(heads[0]) is EntryHeader and heads[0].index <= followed.last:
            self.count("entry replaced")
        # A term that a member has won by its own vote alone is used again if the disk forgets it.
        # No other member has seen its entries then, so they are not compared.
        known = followed.known
        followed.known = followed.known and not state.raft.term_unwritten
        self.rules.on_write_requested(state.name, write, heads)
        followed.known = known

    def _on_entry(self, state: MemberState, entry: EntryHeader) -> None:
        """Check that an entry that a member writes was created by the leader of its term."""
        term = entry.term
        raft = state.raft
        if raft.role is not Role.LEADER or raft.term != term:
            holds = entry.index <= self._ends.get(term, 0)
            text = "{} wrote entry {} of term {}, which the leader of that term never created"
            rule = "entries come from leaders"
            self._require(rule, holds, text, state.name, entry.index, term, entry=entry.index)

    def _check_durable_index(self, state: MemberState) -> None:
        believed = state.raft.log.persisted
        durable = self.durability.get_durable_index(state.name)
        rule = "durable index is correct"
        text = "{} considers entry {} durable, but the log on its disk ends at entry {}"
        self._require(
            rule, believed <= durable, text, state.name, believed, durable, entry=believed
        )

    def _check_follower_progress(self, state: MemberState, delivery: Deliver) -> None:
        """Compare the progress that a leader has recorded with the follower's log."""
        source = delivery.source
        self.rules.on_acknowledgement(state.member, source, decode_term(delivery.frame))
        other = self._states[source]
        progress = state.raft.progress.get(other.raft.id)
        if progress is None or other.raft.term != state.raft.term:
            return
        if state.node.wal.deferred or other.node.wal.deferred:
            return  # a log on disk is about to be replaced by a snapshot
        leader_entry = state.followed.at(progress.match)
        follower_entry = other.followed.at(progress.match)
        if leader_entry is not None and follower_entry is not None:
            text = "{0} records match index {2} for {1}, but their entries at that index differ"
            rule = "follower progress is correct"
            self._require(
                rule, leader_entry == follower_entry, text, state.name, source, progress.match
            )

    # ── elections and commits ────────────────────────────────────────────────────────────────

    def _on_leader_elected(self, state: MemberState) -> None:
        raft = state.raft
        config = state.config
        self._leaders.setdefault(raft.term, raft.id)
        self._newest = max(self._newest, raft.term)
        for other in self._states.values():
            if other.led and other is not state:
                self.count("leaders of different terms")
            if other.transferee == raft.id:
                self.count("transfer done")
                other.transferee = 0
        state.transferee = 0
        if raft.term < self._config_term:
            return  # Delayed votes have elected it, but a later term has deposed it already.
        committed = self.reference.config
        holds = quorums_overlap(config, committed)
        text = "{} was elected in configuration {}, but the committed configuration is {}"
        configs = format_config(config), format_config(committed)
        self._require("quorums overlap", holds, text, state.name, *configs)

    def _on_commit(self, state: MemberState) -> None:
        """Check Raft's safety invariants after a member's commit index changes or it is elected."""
        raft = state.raft
        name = state.name
        if state.node.wal.is_deferring:
            return  # a leader's snapshot is still being written, and the log begins after it
        self.safety.on_step(name, raft)
        if self.safety.committed > self.counters["commits"]:
            self.counters["commits"] = self.safety.committed
            self._commit_term = max(self._commit_term, raft.term)

    # ── applied entries ──────────────────────────────────────────────────────────────────────

    def _check_applied_entries(self, state: MemberState) -> bool:
        """Compare a member's newly applied entries with the reference model.

        Return True if any of the entries is a membership change.
        """
        node = state.node
        reference = self.reference
        name = state.name
        if node.restored:
            self._check_installed_snapshot(state)
        effects = reference.effects
        changes = False
        for applied in node.applied:
            entry = applied.entry
            value = applied.value
            output = applied.output
            index = entry.index
            changes = changes or entry.kind is EntryKind.CONFIG
            if index == len(effects):
                reference.apply(entry)
                duplicate = reference.duplicate_effect
                first = reference.first_effect
                self._require("exactly once", not duplicate, "{}", duplicate, entry=first)
                if entry.kind is EntryKind.CONFIG:
                    self._config_term = self._commit_term
                    self._count_membership_change(entry)
            rule = "applied entries match the log"
            if index >= len(effects):
                text = (
                    f"{name} applied entry {index} before any member applied entry {len(effects)}"
                )
                violated(rule, text, index)
            _, expected, expected_output = effects[index]
            holds = value == expected and output == expected_output
            text = "{} applied entry {} with value {!r} and output {!r}; expected {!r} and {!r}"
            values = value, output, expected, expected_output
            self._require(rule, holds, text, name, index, *values, entry=index, values=values)
        return changes

    def _count_membership_change(self, entry: Entry) -> None:
        """Update the coverage counters for a membership change entry."""
        since, after = self.reference.configs[-1]
        if since != entry.index:
            return
        before = self.reference.configs[-2][1]
        self.count("configuration changed")
        if self._network_faults:
            self.count("configuration changed under a network fault")
        if after.outgoing:
            self.count("joint configuration entered")
            self._joint_term = entry.term
        elif before.outgoing and entry.term != self._joint_term:
            self.count("joint configuration left by another leader")
        old_ids = members.member_ids(before)
        new_ids = members.member_ids(after)
        if any(id not in old_ids for id in new_ids):
            self.count("member added")
        if any(id in before.learners and id in after.voters for id in new_ids):
            self.count("learner promoted")
        for id in old_ids:
            if id not in new_ids:
                self.count("leader removed" if self._states[f"m{id}"].led else "member removed")

    def _check_installed_snapshot(self, state: MemberState) -> None:
        """Compare a member's state with the reference model after it has installed a snapshot."""
        index = state.node.restored
        self.count("snapshot installed")
        node = state.node
        rule = "snapshots match the log"
        text = "{} installed a snapshot at entry {}, which no member has applied"
        self._require(rule, index <= self.reference.index, text, state.name, index, entry=index)
        if not node.applied:
            holds = node.registers.snapshot() == self.reference.snapshot(index)
            text = "{}'s state after installing snapshot {} doesn't match the committed log"
            self._require(rule, holds, text, state.name, index)

    def _on_snapshot(self, state: MemberState) -> None:
        """Compare a member's newly created or received snapshot with the reference model."""
        snapshot = state.raft.snapshot
        state.snapshot = snapshot
        assert snapshot is not None, "expected the Raft member to have a snapshot"
        index = snapshot.index
        reference = self.reference
        if index > reference.index:
            return  # the snapshot is checked later, when it is installed
        self.count("snapshot made")
        rule = "snapshots match the log"
        at = f"{state.name}'s snapshot of entry {index}"
        expected = reference.config_at(index)
        configs = format_config(snapshot.membership), format_config(expected)
        text = "{} has the configuration {}; expected {}"
        self._require(rule, snapshot.membership == expected, text, at, *configs, entry=index)
        if (by_log := reference.snapshot(index)) is not None:
            holds = by_log == decode_snapshot_content(snapshot.data).state
            text = "{} doesn't match the state that the committed log produces"
            self._require(rule, holds, text, at, entry=index)

    # ── membership, and reads ────────────────────────────────────────────────────────────────

    def _check_applied_configuration(self, state: MemberState) -> None:
        raft = state.raft
        state.config = raft.membership
        expected = self.reference.config_at(raft.log.applied)
        rule = "members agree on the configuration"
        text = "after entry {}, {} has the configuration {}; expected {}"
        values = (
            raft.log.applied,
            state.name,
            format_config(raft.membership),
            format_config(expected),
        )
        self._require(rule, raft.membership == expected, text, *values, entry=raft.log.applied)

    def _check_served_reads(self, state: MemberState) -> None:
        raft = state.raft
        if raft.role is Role.LEADER:
            holds = raft.log.term_at(raft.commit) == raft.term
            text = "{} served a read before committing an entry in its term {}"
            self._require("commits need a current-term entry", holds, text, state.name, raft.term)
        for at_once in state.node.served:
            self.count("read without an entry")
            if state.raft.role is not Role.LEADER:
                self.count("read at a follower")
            elif at_once and self._leases:
                self.count("read within a lease")
                holds = self._commit_term <= raft.term
                text = (
                    "{} served a lease read in term {}, but term {} has already committed entries"
                )
                terms = raft.term, self._commit_term
                self._require("a lease is exclusive", holds, text, state.name, *terms)
