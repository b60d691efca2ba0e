"""Checks after every step of a member that it keeps the rules of Raft.

The rules that every run checks come from `simswarm/check/` (`raft_safety`, `durability`,
`raft_rules`). This module adds the checks that need a hunt's reference state machine, or its
guarantee that no member returns without its disk:

    terms never decrease                 also across crashes
    durable data is read back            after a crash that keeps synced data
    only voters start elections          others help a voter at most, when it asks them
    elected by a majority                of both halves of a joint configuration
    only elected leaders are followed    each in its own term
    commits need a current-term entry    a leader answers no read before it has committed one
    entries come from leaders            a member writes only entries that the term's leader had
    durable index is correct             entries that a member takes for durable are on its disk
    follower progress is correct         entries that a leader takes for replicated equal its own
    members follow the leader they hear  candidates, too                      member_checks.py
    live leaders keep their followers    a request for votes takes none away
    pre-votes are answered               also those of a smaller term
    election timeouts start elections    on members that hear no leader
    applied entries match the log        on every member
    exactly once                         a numbered command takes effect once
    members agree on the configuration   after the same entry
    one membership change at a time      proposed after an entry of the leader's term is committed
    quorums overlap                      those of the election and of the committed configuration
    snapshots match the log              registers, sessions, membership, term
    snapshots retain later entries       if the member already has the snapshot's last entry
    a lease is exclusive                 no member was elected in a later term, in simulated time
    every read is answered               or fails; no member forgets one
    no conflict with committed entries   between a member and its leader
    few probes per term                  while a leader looks for the end of a common log
    no endless loop                      steps and messages under way are limited

Not here: answers to clients (`clients.py`), recovery after the faults (`recovery.py`). The first
violation ends the run by `InvariantViolated`. Files quote these names; `old_names.py` lists the
former ones.

Invariants:
    I1. Oracles read members and never change them.
    I2. A step costs O(1), unless it has votes, new entries, commits or applied entries.

Source: raft-and-faults catalogue of invariants I1 to I19; PAPER figure 3; THESIS 3.10, 4, 5, 6.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from simswarm.base.effects import (
    Call,
    Deliver,
    Effect,
    Input,
    Reply,
    Send,
    SetTimer,
    TimerFired,
    Write,
    WriteMode,
    Written,
)
from simswarm.base.time import Instant
from simswarm.base.trace import TraceRecord
from simswarm.check.ballots import Ballots
from simswarm.check.durability import PROMISE_TAGS, DurableBeforeAcknowledged
from simswarm.check.raft_rules import RaftRules, config_text, is_quorum, quorums_overlap
from simswarm.check.raft_safety import EntryHead, RaftSafety, record_heads
from simswarm.hunt.found import InvariantViolated, raise_violation, violated
from simswarm.hunt.kv_state_machine import is_redirect
from simswarm.hunt.member_checks import MemberState, ProbeChecker, raft_id
from simswarm.hunt.node import HuntNode
from simswarm.hunt.plan import Plan
from simswarm.hunt.reference import Reference
from simswarm.hunt.watchdog import CHECK_EVERY, WorkLimit
from simswarm.raft import Entry, EntryKind, RequestVote, RequestVoteReply, Role, reads
from simswarm.raft import membership as members
from simswarm.raft.messages import NO_LEADER, AppendEntriesReply, HardState
from simswarm.raftmember.group import decode_content
from simswarm.raftmember.keys import KEYS_FILE
from simswarm.raftmember.wal import is_segment
from simswarm.sim.driver import Host
from simswarm.sim.world import World
from simswarm.wire.codec import TAG_AT, tag_of, tags, term_of

_LEADER, _CONFIG, _REPLACE = Role.LEADER, EntryKind.CONFIG, WriteMode.REPLACE
"""Looking up an enum member is slow before Python 3.12."""
VOTE_REQUEST, VOTE, ACKNOWLEDGEMENT = tags(RequestVote, RequestVoteReply, AppendEntriesReply)


class Oracles:
    """Observes all members of a simulated Raft group."""

    def __init__(
        self,
        clock: Callable[[], Instant],
        plan: Plan,
        network_faults: Mapping[int, None],
        world: World,
    ) -> None:
        """`network_faults`: those in force."""
        self.safety = RaftSafety(clock)
        self.durability = DurableBeforeAcknowledged(clock)
        self.ballots = Ballots(violated)
        self.rules = RaftRules(self.safety, self.durability, self.ballots)
        initial_members = range(1, plan.members + 1)
        has_snapshots = plan.snapshot_every > 0
        self.reference = Reference(initial_members, plan.session_life, snapshots=has_snapshots)
        self._work_limit = WorkLimit(plan, world)
        self._steps = 0
        self._network_faults = network_faults
        self._leases = plan.reads == "lease"
        self._probes = ProbeChecker()
        self._states: dict[str, MemberState] = {name: MemberState(name) for name in plan.machines}
        self._joint_term = 0
        """The term of the entry that began the last joint configuration."""
        self._commit_term = 0
        """The term of the leader that committed last."""
        self._leaders: dict[int, int] = {}
        """Term → id of its leader; `_newest` is the newest such term."""
        self._newest = 0
        self._ends: dict[int, int] = {}
        """The last known index in the log of each term's leader."""
        self.counters: dict[str, int] = {"elections": 0, "commits": 0}
        """Number of occurrences of each event that hunts should reach sometimes."""
        for invariant in (*self.safety.invariants, self.durability, *self.rules.invariants):
            invariant.announce = raise_violation

    def count(self, probe: str) -> None:
        """Count an event that must happen sometimes, so that a hunt tests it at all."""
        self.counters[probe] = self.counters.get(probe, 0) + 1

    # ── called by the world ──────────────────────────────────────────────────────────────────

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """A member has booted from a disk with these contents."""
        node = host.node
        if not isinstance(node, HuntNode):
            self.count("disk refused")
            return
        state, raft = self._states[host.name], node.raw.raft
        state.node, state.raft, state.log = node, raft, raft.log
        state.led = state.pending = 0
        state.config, state.snapshot = raft.membership, None
        state.election.booted(raft)
        state.followed = self.safety.booted(host.name, node.consensus.recovered)
        self.durability.booted(host.name, node.consensus.recovered)
        if (back := self.durability.durable(host.name)) < state.kept:
            message = f"{host.name} had {state.kept} durable entries when it crashed, now {back}"
            raise InvariantViolated("durable data is read back", message)
        self.ballots.booted(host.name, raft.term, raft.vote)
        if any(type(effect) is Write for effect in effects) and node.consensus.recovered:
            self.count("torn tail cut")
        state.member = self.rules.booted(host.name, raft, 0)
        self._check_step(state, effects)

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        """A member has taken a step; its effects are not performed yet."""
        self._steps += 1
        if not self._steps % CHECK_EVERY:
            self._work_limit.check(self._steps, self.safety.committed)
        state, tag = self._states[host.name], 0
        if type(input) is Deliver:
            tag = input.frame[TAG_AT]
        elif type(input) is Written:
            self.rules.written(host.name, input)
            if input.error is None:
                self._check_durable_index(state)
            else:
                self.count("write failed")
        if self._leases and 0 < state.led < self._newest and reads.has_lease(state.raft):
            message = (
                f"{state.name} has a lease of term {state.led}, and term {self._newest} a leader"
            )
            raise InvariantViolated("a lease is exclusive", message)
        state.election.check(state.raft, input, tag, effects)
        log = state.log
        moved = log.committed != state.followed.commit or (
            state.led and log.last_index != state.last
        )
        if moved or (effects and _may_change_state(effects)):
            self._check_step(state, effects, input)
        elif state.member.led and state.raft.role is not _LEADER:
            self.rules.observe(state.member)
        if tag == ACKNOWLEDGEMENT and state.led and type(input) is Deliver:
            self._on_acknowledged(state, input)
            self._probes.check(state.name, state.raft, self._states[input.source].raft.id)
        elif type(input) is Call and (forgotten := state.node.forgotten_read()):
            message = f"{state.name} has forgotten read {forgotten}, and a client waits for it"
            raise InvariantViolated("every read is answered", message)

    def on_record(self, record: TraceRecord) -> None:
        """Count elections."""
        if record.kind == "raft.role" and record.get("role") == "leader":
            self.counters["elections"] += 1

    def on_crash(self, host: Host) -> None:
        """Record a crash: messages that have not been sent are lost."""
        self.rules.crashed(host.name)
        state, durable = self._states[host.name], self.durability.durable(host.name)
        if state.node.wal.is_deferring:
            # a leader's snapshot is on its way to the disk: once there, it stands for the log
            durable = min(durable, state.log.persisted)
        state.kept = durable

    # ── one step ─────────────────────────────────────────────────────────────────────────────

    def _check_step(
        self, state: MemberState, effects: list[Effect], input: Input | None = None
    ) -> None:
        raft, node, name = state.raft, state.node, state.name
        if effects:
            self._on_effects(state, effects)
            if type(input) is TimerFired and not raft.is_voter:
                self._check_election_timer(state, effects)
        if raft.fatal_error:
            raise InvariantViolated(
                "no conflict with committed entries", f"{name}: {raft.fatal_error}"
            )
        leads = raft.role is _LEADER
        won = leads and state.led != raft.term
        if won:
            self._on_elected(state)
        if won or state.log.committed != state.followed.commit:
            self._on_commit(state)
        if node.wal.deferred is None:
            self.rules.observe(state.member)
        reconfigured = bool(node.restored or node.applied) and self._on_applied(state)
        if reconfigured or raft.membership is not state.config:
            self._on_configured(state)
        if raft.snapshot is not state.snapshot:
            self._on_snapshot(state)
        if leads:
            self._on_leader(state)
        else:
            state.led = 0
            if raft.leader != NO_LEADER and self._leaders.get(raft.term) != raft.leader:
                message = f"{name} follows m{raft.leader} in term {raft.term}"
                raise InvariantViolated("only elected leaders are followed", message)
        if node.served:
            self._on_served(state)

    def _on_leader(self, state: MemberState) -> None:
        raft, last = state.raft, state.log.last_index
        state.last = self._ends[raft.term] = last
        if raft.pending_change != state.pending:
            self._on_proposed(state)
        if raft.transferee != state.transferee:
            if state.transferee and state.led == raft.term:
                self.count("transfer abandoned")
            state.transferee = raft.transferee
        state.led = raft.term

    def _on_effects(self, state: MemberState, effects: list[Effect]) -> None:
        # in their order: a promise may rest on a write of the same step
        for effect in effects:
            if type(effect) is Send:
                self.rules.sent(state.name, effect)
            elif type(effect) is Write:
                if effect.mode is _REPLACE and effect.file == KEYS_FILE:
                    self.count("keys written anew")
                elif effect.mode is _REPLACE and is_segment(effect.file):
                    self.count("segment begun")
                if write := state.node.wal.plaintext(effect):
                    self._on_log_write(state, write)

    def _on_log_write(self, state: MemberState, write: Write) -> None:
        heads, followed = record_heads(write.records), state.followed
        for head in heads:
            if type(head) is HardState:
                self.ballots.wrote(state.name, head, write.token)
            elif type(head) is EntryHead:
                self._on_entry(state, head)
        if heads and type(heads[0]) is EntryHead and heads[0].index <= followed.last:
            self.count("entry replaced")
        # A term that a member has won by its own vote alone is used again if the disk forgets it.
        # No other member has seen its entries then, so they are not compared.
        known, followed.known = followed.known, followed.known and not state.raft.term_unwritten
        self.rules.wrote(state.name, write, heads)
        followed.known = known

    def _on_entry(self, state: MemberState, entry: EntryHead) -> None:
        """A member writes an entry: its own as a leader, or one that it was sent."""
        term, raft = entry.term, state.raft
        own = raft.role is _LEADER and raft.term == term
        if not own and entry.index > self._ends.get(term, 0):
            message = f"{state.name} writes entry {entry.index} of term {term}"
            raise InvariantViolated(
                "entries come from leaders", f"{message}, which its leader never had"
            )

    def _check_election_timer(self, state: MemberState, effects: list[Effect]) -> None:
        """Check that a member without a vote starts no election when its timer expires."""
        if any(type(effect) is Send and tag_of(effect.frame) == VOTE_REQUEST for effect in effects):
            message = f"{state.name} stands for election, and has no vote in"
            raise InvariantViolated(
                "only voters start elections", f"{message} {config_text(state.raft.membership)}"
            )

    def _check_durable_index(self, state: MemberState) -> None:
        believed, durable = state.raft.log.persisted, self.durability.durable(state.name)
        if believed > durable:
            message = f"{state.name} counts on entry {believed}; its disk holds {durable}"
            raise InvariantViolated("durable index is correct", message)

    def _on_acknowledged(self, state: MemberState, delivery: Deliver) -> None:
        """Compare the progress that a leader has recorded with the follower's log."""
        source = delivery.source
        self.rules.acknowledged(state.member, source, term_of(delivery.frame))
        other = self._states[source]
        progress = state.raft.progress.get(other.raft.id)
        if progress is None or other.raft.term != state.raft.term:
            return
        if state.node.wal.deferred or other.node.wal.deferred:
            return  # a log on disk is about to be replaced by a snapshot
        own, its = state.followed.at(progress.match), other.followed.at(progress.match)
        if own is not None and its is not None and own != its:
            message = f"{state.name} believes that {source} holds {progress.match} entries"
            message += f"; it holds another entry {progress.match}"
            raise InvariantViolated("follower progress is correct", message)

    # ── elections and commits ────────────────────────────────────────────────────────────────

    def _on_elected(self, state: MemberState) -> None:
        raft, config = state.raft, state.config
        self._leaders.setdefault(raft.term, raft.id)
        self._newest = max(self._newest, raft.term)
        for other in self._states.values():
            if other.led and other is not state:
                self.count("two leaders at once")
            if other.transferee == raft.id:
                self.count("transfer done")
                other.transferee = 0
        state.transferee = 0
        voters = [raft_id(name) for name in self.ballots.voters(raft.term, raft.id)]
        # its own vote counts before it is durable: nothing is heard of it before
        if not is_quorum(config, [raft.id, *voters]):
            names = ", ".join(f"m{voter}" for voter in sorted({raft.id, *voters}))
            message = f"{state.name} leads term {raft.term} with the votes of {names}"
            raise InvariantViolated("elected by a majority", message)
        if not quorums_overlap(config, self.reference.config):
            message = f"{state.name} is elected by {config_text(config)}"
            message += f"; {config_text(self.reference.config)} is committed"
            raise InvariantViolated("quorums overlap", message)

    def _on_commit(self, state: MemberState) -> None:
        """A member's commit index has moved, or it has won an election."""
        raft, name = state.raft, state.name
        if state.node.wal.is_deferring:
            return  # a leader's snapshot is on its way to the disk, and the log begins after it
        self.safety.stepped(name, raft)
        if self.safety.committed > self.counters["commits"]:
            self.counters["commits"] = self.safety.committed
            self._commit_term = max(self._commit_term, raft.term)

    # ── applied entries ──────────────────────────────────────────────────────────────────────

    def _on_applied(self, state: MemberState) -> bool:
        """Return True if a member has applied a membership change."""
        node, reference, name = state.node, self.reference, state.name
        if node.restored:
            self._on_restored(state)
        effects, changes = reference.effects, False
        for applied in node.applied:
            entry, value, output = applied.entry, applied.value, applied.output
            index = entry.index
            changes = changes or entry.kind is _CONFIG
            if index == len(effects):
                reference.apply(entry)
                if reference.twice:
                    raise InvariantViolated("exactly once", reference.twice)
                if entry.kind is _CONFIG:
                    self._count_change(entry)
            elif index > len(effects):
                message = f"{name} applies entry {index}, nobody has applied {len(effects)}"
                raise InvariantViolated("applied entries match the log", message)
            _, expected, expected_output = effects[index]
            if value != expected or output != expected_output:
                message = f"{name} applied entry {index}: {value!r}, {output!r}"
                raise InvariantViolated(
                    "applied entries match the log",
                    f"{message}; by the log: {expected!r}, {expected_output!r}",
                )
        return changes

    def _count_change(self, entry: Entry) -> None:
        """Count what an entry has changed in the configuration, if anything."""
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
        was, now = members.member_ids(before), members.member_ids(after)
        if any(id not in was for id in now):
            self.count("member added")
        if any(id in before.learners and id in after.voters for id in now):
            self.count("learner promoted")
        for id in was:
            if id not in now:
                self.count("leader removed" if self._states[f"m{id}"].led else "member removed")

    def _on_restored(self, state: MemberState) -> None:
        """A member has taken over a leader's snapshot."""
        index = state.node.restored
        self.count("snapshot installed")
        if index > self.reference.index:
            message = f"{state.name} takes over a snapshot of entry {index}, applied by nobody"
            raise InvariantViolated("snapshots match the log", message)
        node = state.node
        if not node.applied and node.registers.snapshot() != self.reference.snapshot(index):
            message = f"{state.name}'s registers after the snapshot of entry {index}"
            raise InvariantViolated("snapshots match the log", f"{message} differ from the log")

    def _on_snapshot(self, state: MemberState) -> None:
        """A member has made a snapshot, or has been sent one."""
        snapshot = state.raft.snapshot
        state.snapshot = snapshot
        assert snapshot is not None, "a snapshot is only replaced by a newer one"
        index, reference = snapshot.index, self.reference
        if (
            state.node.wal.is_deferring
            and index <= self.safety.committed
            and self.safety.agrees(state.name, index)
        ):
            message = f"{state.name} has entry {index}, and gives its log up for a snapshot of that"
            raise InvariantViolated("snapshots retain later entries", message)
        if index > reference.index:
            return  # it is on the way, and looked at when it is taken over
        self.count("snapshot made")
        at = f"{state.name}'s snapshot of entry {index}"
        if snapshot.membership != (expected := reference.config_at(index)):
            message = f"{at} has {config_text(snapshot.membership)}, not {config_text(expected)}"
            raise InvariantViolated("snapshots match the log", message)
        by_log = reference.snapshot(index)
        if by_log is not None and by_log != decode_content(snapshot.data).state:
            raise InvariantViolated("snapshots match the log", f"{at} differs from the log")

    # ── membership, and reads ────────────────────────────────────────────────────────────────

    def _on_configured(self, state: MemberState) -> None:
        raft = state.raft
        state.config = raft.membership
        expected = self.reference.config_at(raft.log.applied)
        if raft.membership != expected:
            message = f"after entry {raft.log.applied} {state.name} is in"
            message += f" {config_text(raft.membership)}, by the log it is {config_text(expected)}"
            raise InvariantViolated("members agree on the configuration", message)

    def _on_proposed(self, state: MemberState) -> None:
        """A leader may have proposed a change of membership."""
        raft, log = state.raft, state.raft.log
        index, state.pending = raft.pending_change, raft.pending_change
        if not log.compacted_index < index <= log.last_index or log.term_at(index) != raft.term:
            return
        if log.entry(index).kind is not _CONFIG:
            return
        what = f"{state.name} proposes a change of membership at {index}"
        if log.term_at(log.committed) != raft.term:
            message = f"{what} before it has committed an entry of its own term"
            raise InvariantViolated("one membership change at a time", message)
        if index - 1 > log.applied and log.has_config(log.applied, index - 1):
            raise InvariantViolated(
                "one membership change at a time", f"{what} before it has applied the one before"
            )

    def _on_served(self, state: MemberState) -> None:
        raft = state.raft
        if raft.role is _LEADER and raft.log.term_at(raft.commit) != raft.term:
            message = f"{state.name} answers a read, and has committed nothing in term {raft.term}"
            raise InvariantViolated("commits need a current-term entry", message)
        for at_once in state.node.served:
            self.count("read without an entry")
            if state.raft.role is not _LEADER:
                self.count("read at a follower")
            elif at_once and self._leases:
                self.count("read within a lease")
                if self._commit_term > state.raft.term:
                    message = f"{state.name} answers a read by its lease of term {state.raft.term}"
                    message += f"; term {self._commit_term} has committed"
                    raise InvariantViolated("a lease is exclusive", message)


def _may_change_state(effects: list[Effect]) -> bool:
    """Return True if a step may have changed anything: every change has an effect or a record."""
    for effect in effects:
        if type(effect) is Send:
            if effect.frame[TAG_AT] in PROMISE_TAGS:
                return True
        elif type(effect) is Reply:
            if not is_redirect(effect.frame):  # every sixth step only refuses a client
                return True
        elif type(effect) is not SetTimer:
            return True
    return False
