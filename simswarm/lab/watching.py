"""Checks the lab's nodes after every step, as far as their method `view()` shows their state.

    of every node       no exception; what clients are told is linearizable; nothing takes effect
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
from simswarm.check.raft.safety import WAL, EntryHead, LogBegins, RaftSafety
from simswarm.hunt.raft.found import InvariantViolated
from simswarm.hunt.raft.member_inspector import MemberInspector
from simswarm.hunt.raft.watchdog import MAX_PENDING
from simswarm.lab.adapter import Adapter
from simswarm.lab.hosting import Group
from simswarm.lab.vocabulary import View
from simswarm.swarm.base.effects import Effect, Input, Send, Write, WriteMode
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.trace import TraceRecord
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.world import World

ENDLESS = "no endless loop"
STEPS_PER_CALL = 20
NOTHING = View(0, False, [], 0)


class ViewChecker:
    """Checks the views of all nodes against the rules of Raft, and that the run ends."""

    def __init__(self, world: World, step_limit: int, ignore: Collection[str]) -> None:
        self._world, self._step_limit, self._ignore = world, step_limit, ignore
        self.meanwhile: Callable[[], None] | None = None
        """Called after every `STEPS_PER_CALL` steps."""
        self._hidden: set[str] = set()
        """Members that showed no view after their last step."""
        self._restarted: set[str] = set()
        """Members that have shown no view since their restart."""
        self._has_gaps = False
        """True if a member may have committed entries that no view has shown."""
        self._after_gap: set[str] = set()
        """Members whose logs begin after such entries, and so can't be compared."""
        self._safety = RaftSafety(int)
        for invariant in self._safety.invariants:
            invariant.announce = self._on_violation
        self._contents: dict[Any, bytes] = {}
        """A number for each entry, in place of its record."""
        self._seen: dict[str, View] = {}
        self.counters = dict.fromkeys(
            ("elections", "commits", "views", "entries replaced", "logs after a gap"), 0
        )

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """A member has booted."""
        if self._seen.get(host.name, NOTHING) is not NOTHING:
            self._restarted.add(host.name)
        self._after_gap.discard(host.name)
        self._seen[host.name] = NOTHING
        self._safety.booted(host.name, ())
        self._check_view(host)

    def on_step(self, host: Host, given: Input, effects: list[Effect]) -> None:
        """A member has taken a step."""
        steps, pending = self._world.steps, self._world.env.waiting
        if steps > self._step_limit or pending > MAX_PENDING:
            message = f"the run doesn't end: {steps:,} steps so far, {pending:,} events are pending"
            raise InvariantViolated(ENDLESS, f"{message}; look for a flood of messages or timers")
        if self.meanwhile and steps % STEPS_PER_CALL == 0:
            self.meanwhile()
        self._check_view(host)

    def on_record(self, record: TraceRecord) -> None:
        """Do nothing."""

    def on_crash(self, host: Host) -> None:
        """Do nothing."""

    def committed_of(self, name: str) -> int:
        """Return a member's last known commit index."""
        return self._seen.get(name, NOTHING).committed

    def term_of(self, name: str) -> int:
        """Return a member's last known term."""
        return self._seen.get(name, NOTHING).term

    def _on_violation(self, invariant: Invariant, violation: Violation) -> None:
        self._fail(invariant.name, violation.message)

    def _fail(self, invariant: str, message: str) -> None:
        if invariant not in self._ignore:
            raise InvariantViolated(invariant, message)

    def _check_view(self, host: Host) -> None:
        node, name = host.node, host.name
        assert isinstance(node, Adapter)
        view = node.view()
        if view is None:
            self._hidden.add(name)
            self._has_gaps |= self._seen[name] is not NOTHING
            return
        self._hidden.discard(name)
        self.counters["views"] += 1
        before = self._seen[name]
        if view.term < before.term:
            self._fail(
                "terms and commits never decrease",
                f"{name} went from term {before.term} to {view.term}",
            )
        if view.committed < before.committed:
            message = f"{name} had committed {before.committed} entries, now {view.committed}"
            self._fail("terms and commits never decrease", message)
        safety = self._safety
        view = self._seen[name] = view._replace(log=list(view.log))
        if view.first > before.first and _stays_leader(before, view):
            # it may have committed entries and compacted them in one step
            last = before.first + len(before.log) - 1
            self._has_gaps |= last < view.first - 1 <= view.committed
            safety.follow(name, min(view.committed, last), view.term, leads=True)
        if view.first != before.first or view.log != before.log:
            self._follow_log(name, before, view)
        safety.follow(name, view.committed, view.term, leads=view.leads)
        self._check_counting(name, before, view)
        if name in self._restarted:
            self._restarted.remove(name)
            self._check_majority(f"{name} has restarted from its disk")
        self.counters["commits"], self.counters["elections"] = safety.committed, safety.elections()

    def _follow_log(self, name: str, before: View, view: View) -> None:
        """Pass a change of a member's log to the checkers, as if the member had written it to a
        file."""
        safety, first, log, old = self._safety, view.first, view.log, before.log
        if first - 1 > safety.committed and not self._has_gaps:
            message = f"{name} holds a snapshot up to {first - 1}, more than is committed"
            self._fail("state machine safety", message)
        grows = first == before.first and log[: len(old)] == old
        mode, new = (WriteMode.APPEND, log[len(old) :]) if grows else (WriteMode.REPLACE, log)
        entries = [_hashable(name, entry) for entry in new]
        heads: list[EntryHead | LogBegins] = []
        if not grows and first > 1:
            self._after_gap.discard(name)
            if first - 1 > safety.committed:
                self._after_gap.add(name)
                self.counters["logs after a gap"] += 1
            heads.append(LogBegins(first - 1, 0))
        index = first + len(log) - len(new)
        heads += [EntryHead(term, at) for at, (term, _) in enumerate(new, index)]
        records = [b""] * (len(heads) - len(new))
        numbers = self._contents
        records += [numbers.setdefault(entry, b"%d" % len(numbers)) for entry in entries]
        safety.wrote(name, Write(WAL, mode, tuple(records), 0), heads)
        if not grows and first == before.first:
            kept = sum(entry == earlier for entry, earlier in zip(log, old, strict=False))
            self.counters["entries replaced"] += len(old) - kept
            self._check_majority(f"{name} has removed entries from its log")

    def _check_counting(self, name: str, before: View, view: View) -> None:
        """Check that a leader commits by counting only entries of its own term (PAPER 5.4.2)."""
        is_in_log = view.committed - view.first in range(len(view.log))
        if _stays_leader(before, view) and is_in_log and view.committed > before.committed:
            term, _ = view.log[view.committed - view.first]
            if term != view.term:
                self._fail(
                    "commits need a current-term entry",
                    f"{name} leads term {view.term} and commits entry {view.committed} of term "
                    f"{term} by counting replicas; that is safe only for entries of its own term "
                    "(figure 8)",
                )

    def _check_majority(self, cause: str) -> None:
        """Check that a majority still has all committed entries."""
        index = self._safety.committed
        unknown = self._hidden | self._after_gap
        holders = [one for one in self._seen if one in unknown or self._safety.agrees(one, index)]
        if 2 * len(holders) <= len(self._seen):
            left = f"only on {', '.join(holders)}" if holders else "on no member"
            message = f"{cause}, and the committed entry {index} is now {left}"
            self._fail("committed entries are durable", message)


def _stays_leader(before: View, view: View) -> bool:
    return view.leads and before.leads and view.term == before.term


def _hashable(name: str, entry: object) -> tuple[int, object]:
    """Return an entry of a view, with content such as a dict or a dataclass as JSON."""
    match entry:
        case (int(term), content):
            try:
                hash(content)
            except TypeError:
                return term, msgspec.json.encode(content, enc_hook=vars, order="sorted")
            return term, content
        case _:
            rule = "the log of a view has pairs of term and content"
            raise InvalidSpec(f"lab: {name}: {rule}, not {entry!r:.200}")


class LabInspector(MemberInspector):
    """Finds out which nodes lead, from their views or their effects."""

    def __init__(self, group: Group | None) -> None:
        self._group = group
        self._before: dict[str, View] = {}
        self._answered: dict[str, int] = {}

    def leader(self, world: World) -> str:
        """Return the leader of the newest term; without views, the last one to answer a client."""
        best, found, shown = -1, "", False
        for name, host in world.hosts.items():
            view = _view_of(host)
            shown = shown or view is not None
            if view is not None and view.leads and view.term > best:
                best, found = view.term, name
        if shown:
            return found
        answers = {name: _answers(host) for name, host in world.hosts.items()}
        most = max(answers.values(), default=0)
        return next((name for name, count in answers.items() if count == most and most), "")

    def leads(self, host: Host) -> bool:
        """Return True if a member says that it leads; without views, if it answers clients."""
        view = _view_of(host)
        return view.leads if view is not None else _answers(host) > 0

    def booted(self, host: Host) -> None:
        """A member has booted."""
        self._before.pop(host.name, None)
        self._answered[host.name] = 0

    def events(self, host: Host, effects: list[Effect]) -> list[str]:
        """Return the names of the notable events that a member's step contains, as far as its
        messages and writes show them."""
        name, view, answered = host.name, _view_of(host), _answers(host)
        group, sends = self._group, [effect for effect in effects if type(effect) is Send]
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
            found += ["commit"] if answered > self._answered.get(name, 0) else []
        else:
            rose = view.term > before.term
            found += ["vote"] if len(targets) == 1 and len(view.log) == len(before.log) else []
            found += ["campaign"] if rose and len(targets) > 1 else []
            found += ["lead"] if view.leads and not before.leads else []
            found += ["commit"] if view.leads and view.committed > before.committed else []
        self._answered[name] = answered
        if view is not None:
            self._before[name] = view._replace(log=tuple(view.log))
        return found


def _view_of(host: Host) -> View | None:
    return host.node.last_view if isinstance(host.node, Adapter) else None


def _answers(host: Host) -> int:
    return host.node.answered if isinstance(host.node, Adapter) else 0
