"""Checks Raft's safety properties after every step, using the state that `view()` reports.

    of every node       no exception; the client history is linearizable; nothing takes effect
                        twice; nothing acknowledged is lost                  (`run.py`)
    of one with a view  election safety, log matching, leader completeness, state machine safety
                                                                    (`check/raft/safety.py`)
                        terms and commits never decrease until the node restarts
                        commits need a current-term entry; committed entries are durable

Source: PAPER figures 3 and 8.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Any

import msgspec

from simswarm.check.invariant import Invariant, Violation
from simswarm.check.raft.safety import WAL, EntryHeader, RaftSafety, SnapshotHeader
from simswarm.hunt.raft.member_inspector import MemberInspector
from simswarm.hunt.raft.violations import InvariantViolated
from simswarm.hunt.raft.watchdog import MAX_PENDING
from simswarm.lab.adapter import Adapter
from simswarm.lab.arguments import LabError
from simswarm.lab.hosting import Group
from simswarm.lab.vocabulary import View
from simswarm.swarm.base.effects import Deliver, Effect, Input, Send, Write, WriteMode
from simswarm.worlds.sim.driver import Host, Observer
from simswarm.worlds.sim.world import SimulatedWorld

ENDLESS = "no endless loop"
STEPS_PER_CALL = 20
EMPTY_VIEW = View(0, False, [], 0)


class ViewChecker(Observer):
    """Checks each node's reported state for Raft safety violations, and detects livelocks."""

    def __init__(self, world: SimulatedWorld, step_limit: int, ignore: Collection[str]) -> None:
        self._world = world
        self._step_limit = step_limit
        self._ignore = ignore
        self.periodic_callback: Callable[[], None] | None = None
        """Called after every `STEPS_PER_CALL` steps."""
        self._hidden: set[str] = set()
        """Members that showed no view after their last step."""
        self._restarted: set[str] = set()
        """Members that have shown no view since their restart."""
        self._writers: set[str] = set()
        """Members that have written to their disks."""
        self._maybe_stale: set[str] = set()
        """Members that may have stored entries since their view last changed."""
        self._has_gaps = False
        """True if a member may have committed entries that no view has shown."""
        self._after_gap: set[str] = set()
        """Members whose logs start after entries that no view has shown, and so can't be compared.
        """
        self._safety = RaftSafety(int)
        for invariant in self._safety.invariants:
            invariant.announce = self._on_violation
        self._contents: dict[Any, bytes] = {}
        """A short unique identifier for each distinct log entry, which replaces its content in
        checks.
        """
        self._last_views: dict[str, View] = {}
        self.counters = dict.fromkeys(
            ("elections", "commits", "views", "entries replaced", "logs after a gap"), 0
        )

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Reset the tracked state of a node that has booted, and check its reported Raft state."""
        if self._last_views.get(host.name, EMPTY_VIEW) is not EMPTY_VIEW:
            self._restarted.add(host.name)
        self._after_gap.discard(host.name)
        self._maybe_stale.discard(host.name)
        if any(type(effect) is Write for effect in effects):
            self._writers.add(host.name)
        self._last_views[host.name] = EMPTY_VIEW
        self._safety.on_boot(host.name, ())
        self._check_view(host)

    def on_step(self, host: Host, given: Input, effects: list[Effect]) -> None:
        """Enforce the step limit, and check the Raft state of the node that has just run."""
        steps = self._world.steps
        pending = self._world.env.waiting
        if steps > self._step_limit or pending > MAX_PENDING:
            message = f"the run does not terminate ({steps:,} steps, {pending:,} pending events)"
            raise InvariantViolated(ENDLESS, f"{message}; look for a flood of messages or timers")
        if self.periodic_callback and steps % STEPS_PER_CALL == 0:
            self.periodic_callback()
        if any(type(effect) is Write for effect in effects):
            self._writers.add(host.name)
            self._maybe_stale.add(host.name)
        elif type(given) is Deliver and host.name not in self._writers:
            self._maybe_stale.add(host.name)  # it may keep its log only in memory
        self._check_view(host)

    def get_commit_index(self, name: str) -> int:
        """Return a member's last known commit index."""
        return self._last_views.get(name, EMPTY_VIEW).committed

    def get_term(self, name: str) -> int:
        """Return a member's last known term."""
        return self._last_views.get(name, EMPTY_VIEW).term

    def _on_violation(self, invariant: Invariant, violation: Violation) -> None:
        self._raise_violation(invariant.name, violation.message, violation.entry)

    def _raise_violation(self, invariant: str, message: str, entry: int | None = None) -> None:
        if invariant not in self._ignore:
            raise InvariantViolated(invariant, message, entry=entry)

    def _check_view(self, host: Host) -> None:
        node = host.node
        name = host.name
        assert isinstance(node, Adapter)
        view = node.view()
        if view is None:
            self._hidden.add(name)
            self._has_gaps |= self._last_views[name] is not EMPTY_VIEW
            return
        self._hidden.discard(name)
        self.counters["views"] += 1
        before = self._last_views[name]
        if view.term < before.term:
            self._raise_violation(
                "terms and commits never decrease",
                f"the term of {name} decreased from {before.term} to {view.term}",
            )
        if view.committed < before.committed:
            message = f"{name}'s commit index decreased from {before.committed} to {view.committed}"
            self._raise_violation("terms and commits never decrease", message)
        safety = self._safety
        highest_commit = self._safety.committed
        view = self._last_views[name] = view._replace(log=list(view.log))
        if name in self._maybe_stale and view != before:
            self._maybe_stale.remove(name)
        if view.first > before.first and _is_leader_in_both_views(before, view):
            # it may have committed entries and compacted them in one step
            last = before.first + len(before.log) - 1
            self._has_gaps |= last < view.first - 1 <= view.committed
            safety.check_commit_and_leadership(
                name, min(view.committed, last), view.term, leads=True
            )
        if view.first != before.first or view.log != before.log:
            self._report_log_change(name, before, view)
        safety.check_commit_and_leadership(name, view.committed, view.term, leads=view.leads)
        self._check_commit_term(name, before, view)
        if safety.committed > highest_commit:
            self._check_commit_has_majority(name)
        if name in self._restarted:
            self._restarted.remove(name)
            self._check_majority_has_committed_entries(f"{name} has restarted from its disk")
        self.counters["commits"] = safety.committed
        self.counters["elections"] = safety.count_elections()

    def _report_log_change(self, name: str, before: View, view: View) -> None:
        """Report a change of a member's log to the safety checkers as a simulated log write."""
        safety = self._safety
        first = view.first
        log = view.log
        old = before.log
        if first - 1 > safety.committed and not self._has_gaps:
            message = f"{name} has a snapshot up to entry {first - 1}, which is not committed"
            self._raise_violation("state machine safety", message, first - 1)
        grows = first == before.first and log[: len(old)] == old
        mode, new = (WriteMode.APPEND, log[len(old) :]) if grows else (WriteMode.REPLACE, log)
        entries = [_make_hashable(name, entry) for entry in new]
        heads: list[EntryHeader | SnapshotHeader] = []
        if not grows and first > 1:
            self._after_gap.discard(name)
            if first - 1 > safety.committed:
                self._after_gap.add(name)
                self.counters["logs after a gap"] += 1
            heads.append(SnapshotHeader(first - 1, 0))
        index = first + len(log) - len(new)
        heads += [EntryHeader(term, at) for at, (term, _) in enumerate(new, index)]
        records = [b""] * (len(heads) - len(new))
        numbers = self._contents
        records += [numbers.setdefault(entry, b"%d" % len(numbers)) for entry in entries]
        safety.on_write_requested(name, Write(WAL, mode, tuple(records), 0), heads)
        if not grows and first == before.first:
            kept = sum(entry == earlier for entry, earlier in zip(log, old, strict=False))
            self.counters["entries replaced"] += len(old) - kept
            self._check_majority_has_committed_entries(f"{name} has removed entries from its log")

    def _check_commit_term(self, name: str, before: View, view: View) -> None:
        """Check that a leader commits by counting only entries of its own term (PAPER 5.4.2)."""
        is_in_log = view.committed - view.first in range(len(view.log))
        if (
            _is_leader_in_both_views(before, view)
            and is_in_log
            and view.committed > before.committed
        ):
            term, _ = view.log[view.committed - view.first]
            if term != view.term:
                self._raise_violation(
                    "commits need a current-term entry",
                    f"{name} leads term {view.term} and commits entry {view.committed} of term "
                    f"{term} by counting replicas; that is safe only for entries of its own term "
                    "(figure 8)",
                    view.committed,
                )

    def _find_possible_holders(self, unknown: Collection[str]) -> list[str]:
        """Return the members that have all committed entries, or whose logs are `unknown`.

        A member that is down counts with its last view.
        """
        safety = self._safety
        return [
            name
            for name in self._last_views
            if name in unknown or safety.has_committed_prefix(name, safety.committed)
        ]

    def _check_commit_has_majority(self, name: str) -> None:
        """Check that a majority may have the entry that a member is the first to commit."""
        # A program may acknowledge an entry before it reports the view that contains it.
        unknown = self._hidden | self._after_gap | self._maybe_stale
        holders = self._find_possible_holders(unknown)
        members = len(self._last_views)
        if 2 * len(holders) <= members:
            bound = "only" if holders == self._find_possible_holders(()) else "at most"
            message = f"{name} committed entry {self._safety.committed} while {bound} "
            message += f"{len(holders)} of {members} members stored it"
            self._raise_violation("committed entries are durable", message, self._safety.committed)

    def _check_majority_has_committed_entries(self, cause: str) -> None:
        """Check that a majority still has all committed entries."""
        index = self._safety.committed
        holders = self._find_possible_holders(self._hidden | self._after_gap)
        if 2 * len(holders) <= len(self._last_views):
            left = f"only on {', '.join(holders)}" if holders else "on no member"
            message = f"{cause}, and the committed entry {index} is now stored {left}"
            self._raise_violation("committed entries are durable", message, index)


def _is_leader_in_both_views(before: View, view: View) -> bool:
    return view.leads and before.leads and view.term == before.term


def _make_hashable(name: str, entry: object) -> tuple[int, object]:
    """Convert a Raft log entry to a hashable value, serializing unhashable content as JSON."""
    match entry:
        case (int(term), content):
            try:
                hash(content)
            except TypeError:
                return term, msgspec.json.encode(content, enc_hook=vars, order="sorted")
            return term, content
        case _:
            rule = "the log of a view must contain pairs of term and content"
            raise LabError(f"{name}: {rule}, not {entry!r:.200}")


class LabInspector(MemberInspector):
    """Infers the leader and Raft events from the nodes' behavior, so faults can target them."""

    def __init__(self, group: Group | None) -> None:
        self._group = group
        self._before: dict[str, View] = {}
        self._response_counts: dict[str, int] = {}

    def find_leader(self, world: SimulatedWorld) -> str:
        """Return the name of the leader with the highest term, or an empty string if there is none.

        If no node reports its Raft state, return the node that has sent the most client responses.
        """
        views = {name: view for name, host in world.hosts.items() if (view := _get_last_view(host))}
        if views:
            leaders = (name for name, view in views.items() if view.leads)
            return max(leaders, key=lambda name: views[name].term, default="")
        responses = {name: _count_responses(host) for name, host in world.hosts.items()}
        most = max(responses.values(), default=0)
        return next((name for name, count in responses.items() if count == most and most), "")

    def is_leader(self, host: Host) -> bool:
        """Return True if the node considers itself the leader.

        A node that doesn't report its Raft state counts as a leader if it has responded to a
        client.
        """
        view = _get_last_view(host)
        return view.leads if view is not None else _count_responses(host) > 0

    def on_boot(self, host: Host) -> None:
        """Reset the tracked state of a member that has booted."""
        self._before.pop(host.name, None)
        self._response_counts[host.name] = 0

    def detect_events(self, host: Host, effects: list[Effect]) -> list[str]:
        """Return the protocol events of a step, such as `vote`, as inferred from its effects."""
        name = host.name
        view = _get_last_view(host)
        response_count = _count_responses(host)
        group = self._group
        sends = [effect for effect in effects if type(effect) is Send]
        targets = [send.target for send in sends if not group or group.has_data(send.frame)]
        if group:  # a program may send one message in several pieces
            targets = list(dict.fromkeys(targets))
        writes = any(type(effect) is Write for effect in effects)
        found = ["append"] if writes else []
        before = self._before.get(name, view)
        if view is None or before is None:
            # a program sends in a later step than it writes, when `fsync` has returned
            found += ["vote"] if len(targets) == 1 and (writes or group) else []
            found += ["campaign"] if len(targets) > 1 and (writes or group) else []
            found += ["commit"] if response_count > self._response_counts.get(name, 0) else []
        else:
            has_new_term = view.term > before.term
            found += ["vote"] if len(targets) == 1 and len(view.log) == len(before.log) else []
            found += ["campaign"] if has_new_term and len(targets) > 1 else []
            found += ["lead"] if view.leads and not before.leads else []
            found += ["commit"] if view.leads and view.committed > before.committed else []
        self._response_counts[name] = response_count
        if view is not None:
            self._before[name] = view._replace(log=tuple(view.log))
        return found


def _get_last_view(host: Host) -> View | None:
    return host.node.last_view if isinstance(host.node, Adapter) else None


def _count_responses(host: Host) -> int:
    return host.node.response_count if isinstance(host.node, Adapter) else 0
