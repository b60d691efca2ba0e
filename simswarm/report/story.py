"""Tells the story of a run in standard sentences, from trace records alone.

    records ──> Story.tell ──> lines (t, sentence, remark)

Terminals, screen readers and the captions of a viewer use the same sentences. Repeated events (such
as tasks of one service) are told once, by their result. A line may be inserted before later ones
when its end is known: the time without a leader is told where the leader was lost.

Invariants:
    I1. Equal traces give equal stories.
    I2. A line has the time of what it describes, even if a later record confirms it.

Not here: colours and layout (`cli/show.py`).
"""

from __future__ import annotations

import re
from bisect import bisect_right, insort
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import pairwise
from operator import attrgetter

from simswarm.report.left_data import LeftDataFinder
from simswarm.report.outage_story import OutageStory
from simswarm.report.patch_story import PatchTelling
from simswarm.report.service_story import SecretTelling, ServiceTelling, converged_words
from simswarm.scenario.model.event import select_verbs
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.base.trace_schema import COMMITTED_KINDS
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.defaults import WEDGE_TIMEOUT

REPEATS = 5
"""Number of times that the same kind of sentence is told about one subject; later ones are only
counted."""
RECENT = 10_000
"""Number of entries that are remembered, to count those that are lost with a majority."""
STAYS_RELEVANT: Duration = SECOND
"""Sentences within this time after an event name it as their cause."""
COMMANDS = select_verbs(lambda action: action.story == "response")
"""Actions whose effects show only after an answer of the swarm."""
TOLD_BY_THEMSELVES = select_verbs(lambda action: action.story != "event")
"""Actions whose effects are told when they show, with the event as their remark."""
_LEADERLESS = "nothing can be scheduled, running tasks go on"
WHOLE = 1_000_000
BILLION = 1_000_000_000
_PROTOCOL = re.compile(r"Error response from daemon: rpc error: code = \w+ desc = ")
"""The text before a manager's reason, which is long enough to hide it."""


@dataclass(slots=True)
class Line:
    """A sentence. `alarm` lines stand out; `remark` names the cause."""

    t: Instant
    text: str
    remark: str = ""
    alarm: bool = False
    without_outcome: str = ""
    """The sentence for a reader who predicts, if `text` gives away what comes later."""
    digits: int = 1
    """The number of decimal places of its time."""

    @property
    def time(self) -> str:
        """The time in seconds, padded for a column."""
        return f"{self.t / 1e9:7.{self.digits}f}s"


class Story:
    """Converts records to sentences, one after the other."""

    def __init__(self, *, raft_alone: bool = False) -> None:
        """`raft_alone`: the records are those of a hunt, which has no swarm and no tasks, and in
        which milliseconds matter."""
        self.lines: list[Line] = []
        self._raft_alone = raft_alone
        self._services = ServiceTelling(self._say)
        self._secrets = SecretTelling(self._open_line)
        self._data = LeftDataFinder()
        self._patches = PatchTelling()
        self._is_silent = False
        """True while it reads a record that the sentences of a patch imply."""
        self._leader = ""
        self._lost: Line | None = None
        self._event = ""
        self._event_at: Instant = -1
        self._rivals: dict[str, None] = {}
        """Events with commands at the same time: each may be the cause of what follows."""
        self._down: dict[str, None] = {}
        self._members: dict[str, None] = {}
        """The members of the Raft group."""
        self._managers: dict[str, None] = {}
        self._dropped: dict[str, set[str]] = {}
        """Node → the nodes that have dropped it from their gossip group."""
        self._up = raft_alone
        self._told: dict[str, int] = {}
        self._indexes: dict[int, None] = {}
        """The last `RECENT` entries with changes."""
        self._tellers: dict[str, Callable[[TraceRecord], None]] = {
            "event": self._on_event,
            "swarm.up": self._on_up,
            "swarm.converged": self._on_converged,
            "patch.step": self._on_patch,
            "raft.role": self._on_role,
            "process.crash": self._on_crash,
            "process.restart": self._on_restart,
            "node.stopping": self._on_stopping,
            "node.state": self._on_node_state,
            "node.availability": self._on_availability,
            "node.locked": self._on_away,
            "node.failed": self._on_away,
            "node.certificate": self._on_away,
            "raft.member": self._on_member,
            "raft.alone": self._on_alone,
            "raft.timeout": self._on_timeout,
            "store.wedged": self._on_wedged,
            "call": self._on_call,
            "invariant": self._on_invariant,
            "connection.broken": self._on_broken,
            "gossip.member": self._on_gossip,
            "gossip.unreadable": self._on_unreadable,
            "traffic.state": OutageStory(self._say).on_record,
            "task.state": self._services.on_task,
            "task.removed": self._services.on_removed,
            "engine.health": self._services.on_health,
            "application.needs": self._services.on_needs,
            "task.message": self._services.on_message,
            "service.spec": self._services.on_spec,
            "service.update": self._services.on_update,
            "secret.delivered": self._secrets.on_record,
            "secret.removed": self._secrets.on_record,
            "secret.driver": self._on_driver,
            "volume.plugin": self._on_volume,
            "task.awaits": self._on_awaiting,
            **dict.fromkeys(SENTENCES, self._on_simple),
        }

    def tell(self, records: Iterable[TraceRecord]) -> list[Line]:
        """Tell all of these records, and what is still pending."""
        for record in records:
            self.on_record(record)
        self.close()
        return self.lines

    def on_record(self, record: TraceRecord) -> None:
        """Tell one record, if it is worth a sentence."""
        teller = self._tellers.get(record.kind)
        if record.kind in COMMITTED_KINDS:
            self._indexes[record.get("index", 0)] = None
            if len(self._indexes) > RECENT:
                del self._indexes[next(iter(self._indexes))]
        if teller is not None:
            self._services.catch_up(record.t)
            self._is_silent = bool(self._patches.nodes) and self._patches.implies(record)
            teller(record)
            self._is_silent = False
        if (left := self._data.on_record(record)) is not None:
            self._say_rarely(left.t, f"data {left.service}", left.message, "")

    def _on_broken(self, record: TraceRecord) -> None:
        service, cause = record.get("service"), record.get("cause")
        text = f"a connection to {service} through {record.node} breaks: {cause}"
        self._say_rarely(record.t, f"connection {service} {cause}", text, "")

    def _on_gossip(self, record: TraceRecord) -> None:
        """Tell when the first node drops another one, and when the last one has it back."""
        subject, state = str(record.get("subject")), record.get("to")
        dropped_by, text = self._dropped.setdefault(subject, set()), ""
        if state in ("dead", "left"):
            if not dropped_by and state == "dead":
                text = f"gossip: {record.node} declares {subject} dead and forgets its tasks"
            dropped_by.add(record.node)
        elif record.node in dropped_by:
            dropped_by.remove(record.node)
            text = "" if dropped_by else f"gossip: {subject} is back in the group"
        if text:
            self._say_rarely(record.t, f"gossip {subject}", text, "")

    def _on_unreadable(self, record: TraceRecord) -> None:
        source = record.get("source")
        text = f"gossip: {record.node} can't decrypt messages of {source}; one of them has old keys"
        self._say_rarely(record.t, "gossip keys", text, "")

    def _on_simple(self, record: TraceRecord) -> None:
        text = SENTENCES[record.kind](record)
        if text:
            self._say(record.t, text)

    def close(self) -> None:
        """Tell what is pending at the end of the run."""
        self._services.close()
        if self._lost is not None:
            self._lost.text = self._no_leader(" from here on", "nothing can be scheduled")
        if self._raft_alone:
            for line in self.lines:
                line.digits = 3

    def _no_leader(self, how_long: str, consequence: str = _LEADERLESS) -> str:
        return f"no leader{how_long}" + ("" if self._raft_alone else f": {consequence}")

    def _say(self, t: Instant, text: str, event: str | None = None) -> None:
        """Add a line in order of time. `event`: the event that caused it; empty if there was none;
        None if unknown, so that a recent event is taken."""
        if not self._up or self._is_silent:
            return
        remark = f"event {event}" if event else ""
        if event is not None:
            self._event = "" if event == self._event else self._event
        elif self._event in self._rivals and len(self._rivals) > 1:
            pass
        elif self._event and 0 <= t - self._event_at <= STAYS_RELEVANT:
            remark, self._event = f"event {self._event}", ""
        insort(self.lines, Line(t, text, remark), key=attrgetter("t"))

    def _open_line(self, t: Instant) -> Callable[[str], None]:
        """Add a line whose text may still change."""
        line = Line(t, "")
        if self._up:
            insort(self.lines, line, key=attrgetter("t"))
        return partial(setattr, line, "text")

    def _say_rarely(self, t: Instant, key: str, text: str, event: str | None = None) -> None:
        """Add a line, unless similar ones were told often enough."""
        count = self._told[key] = self._told.get(key, 0) + 1
        if count < REPEATS:
            self._say(t, text, event)
        elif count == REPEATS:
            self._say(t, f"{text} (repeats; not shown again)", event)

    # ── events of the scenario ───────────────────────────────────────────────────────────────

    def _on_up(self, record: TraceRecord) -> None:
        self._up = True
        self._leader = str(record.get("leader", ""))
        self._services.swarm_is_up()
        if not self._leader:
            self._say(record.t, "the machines are up, and no swarm yet")
            return
        self._managers[self._leader] = None
        self._say(record.t, f"swarm is up, leader {self._leader}, term {record.get('term')}")

    def _on_converged(self, record: TraceRecord) -> None:
        """Replace the story of the first deploy by its result. Violated invariants stay."""
        self._services.swarm_is_up()
        self._told.clear()
        self.lines[:] = [line for line in self.lines if line.alarm and not line.without_outcome]
        self._say(record.t, converged_words(record))

    def _on_event(self, record: TraceRecord) -> None:
        text, id = str(record.get("text", "")), record.get("id") or ""
        if record.get("undone"):
            self._event, self._event_at = f"{id} ends" if id else "", record.t
            return
        if record.t != self._event_at:
            self._rivals.clear()
        self._event, self._event_at = str(id), record.t
        if record.get("action") in (*COMMANDS, "docker"):
            self._rivals[self._event] = None
        if record.get("action") in TOLD_BY_THEMSELVES and not record.get("remark"):
            return
        self._say(record.t, str(record.get("remark") or text), self._event)

    def _on_patch(self, record: TraceRecord) -> None:
        if text := self._patches.sentence(record):
            self._say(record.t, text, "")
        self._services.is_brief = bool(self._patches.nodes)

    def _on_call(self, record: TraceRecord) -> None:
        error = record.get("error") or ""
        command = record.get("method", "")
        if error:
            reason = one_line(_PROTOCOL.sub("", str(error)))
            text, event = f"{command}: {reason}", str(record.get("event") or "")
            self._rivals.pop(event, None)
            self._say_rarely(record.t, f"call {command}", text, event)

    def _on_invariant(self, record: TraceRecord) -> None:
        text = f"{record.get('name')} is violated: {record.get('message')}"
        insort(self.lines, Line(record.t, text, alarm=True), key=attrgetter("t"))

    def _on_driver(self, record: TraceRecord) -> None:
        error, secret = record.get("message"), record.get("secret")
        if error:
            text = f"secret {secret} isn't provided for {record.get('service')}: "
            self._say_rarely(record.t, f"driver {secret}", text + one_line(str(error)))

    def _on_volume(self, record: TraceRecord) -> None:
        error = record.get("message")
        if error:
            volume, action, node = record.get("volume"), record.get("action"), record.node
            text = f"{node} can't {action} volume {volume}: {one_line(str(error))}"
            self._say_rarely(record.t, f"volume {volume} {action}", text)

    def _on_awaiting(self, record: TraceRecord) -> None:
        service, volumes = record.get("service"), record.get("volumes")
        if volumes:
            text = f"a task of {service} waits on {record.node} for volume {volumes}"
            self._say_rarely(record.t, f"awaits {service} {volumes}", text)

    # ── Raft ─────────────────────────────────────────────────────────────────────────────────

    def _on_timeout(self, record: TraceRecord) -> None:
        kind = "snapshot" if record.get("snapshot") else "Raft message"
        text = f"a {kind} from {record.node} to {record.get('subject')} times out: slow link"
        self._say_rarely(record.t, text, text)

    def _on_role(self, record: TraceRecord) -> None:
        role, node = record.get("role"), record.node
        self._managers[node] = None
        if not self._up:
            return
        if role == "leader":
            if self._lost is not None:
                gap = record.t - self._lost.t
                self._lost.text = self._no_leader(f" for {span(gap)}")
                self._lost = None
            again = " again" if node == self._leader else ""
            self._say(record.t, f"{node} is leader{again}, term {record.get('term')}")
            self._leader = node
        elif node == self._leader:
            if node not in self._down:
                self._say(record.t, f"{node} steps down")
            self._lose_leader(record.t)
        elif role == "follower" and node in self._down:
            del self._down[node]
            self._say(record.t, f"{node} is back, now follower")

    def _lose_leader(self, t: Instant) -> None:
        self._leader = ""
        if self._lost is None:
            self._lost = Line(t, "", alarm=True, without_outcome=self._no_leader(""))
            self.lines.append(self._lost)

    # ── processes, network, nodes ────────────────────────────────────────────────────────────

    def _on_crash(self, record: TraceRecord) -> None:
        for dropped_by in self._dropped.values():
            dropped_by.discard(record.node)
        node = record.node
        self._down[node] = None
        if record.get("reason"):
            self._say_rarely(record.t, f"stop {node}", crash_words(record))
        else:
            self._say(record.t, crash_words(record))
        if node == self._leader:
            self._lose_leader(record.t)

    def _on_stopping(self, record: TraceRecord) -> None:
        if record.get("containers"):
            self._say(record.t, f"{record.node}'s dockerd is told to stop, and ends its containers")
            if record.node == self._leader:
                self._lose_leader(record.t)

    def _on_restart(self, record: TraceRecord) -> None:
        # a manager counts as back when it reports its role
        if record.node not in self._managers:
            self._say(record.t, f"{record.node} has booted")

    def _on_node_state(self, record: TraceRecord) -> None:
        subject, state, was = record.get("subject"), record.get("to"), record.get("from")
        if state == "down":
            why = f" ({record.get('message')})" if record.get("message") else ""
            count = self._services.tasks_on(str(subject))
            lost = "" if not count else f": Swarm gives up its task{'' if count == 1 else 's'}"
            self._say(record.t, f"{subject} is down{why}{lost}")
        elif state == "ready" and was == "down":
            self._down.pop(str(subject), None)
            self._say(record.t, f"{subject} is ready again")

    def _on_availability(self, record: TraceRecord) -> None:
        if record.get("from") is None:
            return
        subject, to = str(record.get("subject")), str(record.get("to"))
        count = self._services.tasks_on(subject)
        tasks = "its task" if count == 1 else f"its {count} tasks"
        words = {
            "drain": f"is drained: {tasks} must leave at once" if count else "is drained",
            "pause": f"gets no new tasks and keeps {tasks}" if count else "gets no new tasks",
            "active": "takes tasks again; what moved away stays there",
        }
        self._say(record.t, f"{subject} {words.get(to, to)}")

    def _on_away(self, record: TraceRecord) -> None:
        why = "it is locked and needs its unlock key"
        if record.kind != "node.locked":
            why = one_line(str(record.get("message")))
        self._say_rarely(record.t, f"away {record.node}", f"{record.node} stays away: {why}")

    def _on_member(self, record: TraceRecord) -> None:
        """Tell a change of the voters: just after a new member's role, and just before a leaving
        member's."""
        subject, joins = str(record.get("subject")), record.get("action") != "remove"
        if joins:
            self._members[subject] = None
        else:
            self._members.pop(subject, None)
        is_founder = self._raft_alone and record.t == 0
        if self._up and not is_founder:
            who = plural(len(self._members), "manager")
            what = f"joins the Raft group: {who}" if joins else f"leaves the Raft group: {who} left"
            self._say(record.t, f"{subject} {what}")

    def _on_alone(self, record: TraceRecord) -> None:
        """Tell that a manager continues alone, and which committed entries are lost."""
        known = int(record.get("index") or 0)
        gone = sum(index > known for index in self._indexes)
        lost = ""
        if gone:
            changes = f"the last {gone} changes are" if gone > 1 else "the last change is"
            lost = f"; {changes} lost, which only the others knew"
        self._say(record.t, f"{record.node} goes on alone, with what it knows to be agreed{lost}")
        self._indexes.clear()
        self._services.take_back(known)

    def _on_wedged(self, record: TraceRecord) -> None:
        successor = record.get("successor")
        what = f"it hands over to {successor}" if successor else "nobody can take over"
        waited = f"{WEDGE_TIMEOUT // SECOND} s"
        self._say(record.t, f"{record.node}'s store has stood still for {waited}: {what}")


def turning_points(lines: Sequence[Line], records: Iterable[TraceRecord]) -> list[int]:
    """Return the indexes of the lines that a reader can try to predict: alarms, and the first
    consequence of each event of the scenario."""
    events = [record.t for record in records if record.kind == "event"]
    found, asked = [], 0
    for index, (before, line) in enumerate(pairwise(lines), 1):
        happened = bisect_right(events, before.t)
        is_consequence = line.t > before.t and bisect_right(events, line.t) == happened
        if line.alarm or (is_consequence and happened > asked):
            found.append(index)
            asked = happened
    return found


def one_line(text: str) -> str:
    """Return the first line of a text, shortened."""
    first = " ".join(text.split("\n", 1)[0].split())
    return first if len(first) <= 90 else first[:89] + "…"


def span(duration: Duration) -> str:
    """Format a duration for the story: `14.2 s`, `300 ms`, `2m05s`."""
    if duration < SECOND:
        return f"{duration / 1e6:.0f} ms"
    if duration < 100 * SECOND:
        return f"{duration / 1e9:.1f} s"
    minutes, rest = divmod(duration // SECOND, 60)
    return f"{minutes}m{rest:02d}s"


def crash_words(record: TraceRecord) -> str:
    """Describe the crash or the stop of a node."""
    node, why = record.node, one_line(str(record.get("reason") or ""))
    if why:
        return f"{node} is stopped by its user" if why == "shutdown" else f"{node} stops: {why}"
    if record.get("containers") is not None:
        return f"{node}'s dockerd is killed, its containers run on"
    how = {"unsynced": "loses power", "disk": "burns down, its disk is gone"}
    return f"{node} {how.get(str(record.get('lose')), 'is killed')}"


def rarer_words(record: TraceRecord) -> list[str]:
    """Describe the less common properties of a link fault."""
    found = []
    if record.get("bandwidth"):
        found.append(f"{record.get('bandwidth')} bytes a second")
    if record.get("burst"):
        found.append(f"in runs of {record.get('burst')}")
    if record.get("hold"):
        found.append("everything waits")
    if record.get("mtu"):
        found.append(f"nothing above {record.get('mtu')} bytes passes")
    if record.get("drop"):
        found.append(f"no {' or '.join(record.get('drop', ()))} passes")
    return found


def describe_disk(record: TraceRecord) -> str:
    """Describe the new state of a disk."""
    if record.get("corrupt"):
        return f"is damaged: {record.get('corrupt')}"
    found = []
    if record.get("full"):
        found.append("is full")
    if record.get("error"):
        found.append("fails every write")
    if record.get("failing"):
        found.append(f"fails {int(record.get('failing') or 0) / 1e4:g}% of its writes")
    if record.get("slow"):
        found.append(f"takes {span(record.get('slow'))} longer")
    if record.get("slower"):
        found.append(f"takes {record.get('slower')} longer")
    return " and ".join(found) or "is sound"


def clock_words(record: TraceRecord) -> str:
    """Describe a change of a clock."""
    found = []
    moved = int(record.get("skew") or 0) + int(record.get("jump") or 0)
    if moved:
        found.append(f"is set {'forward' if moved > 0 else 'back'} by {span(abs(moved))}")
    drift = record.get("drift")
    if drift:
        rate = 100 * int(drift) / BILLION
        found.append(f"runs {abs(rate):g}% too {'fast' if rate > 0 else 'slow'}")
    elif drift is not None:
        found.append("runs right")
    return " and ".join(found) or "is left alone"


def link_words(record: TraceRecord) -> str:
    """Describe a fault of links."""
    names = (" ".join(record.get(name, ())) for name in ("sources", "targets"))
    # a few names, or their number
    ends = [one if one.count(" ") < 3 else f"{len(one.split())} nodes" for one in names]
    if int(record.get("loss") or 0) >= WHOLE:
        return f"links are cut{only_words(record)}: {' to '.join(ends)}"
    worse = [
        f"{int(record.get(name) or 0) / 1e4:g}% {word}"
        for name, word in (("loss", "lost"), ("duplicate", "doubled"), ("reorder", "late"))
        if record.get(name)
    ]
    if record.get("latency"):
        around = f" ± {span(record.get('jitter'))}" if record.get("jitter") else ""
        worse.insert(0, f"+{span(record.get('latency'))}{around}")
    worse += rarer_words(record)
    return f"links get worse{only_words(record)}, {' to '.join(ends)}: {', '.join(worse)}"


def _partition_words(record: TraceRecord) -> str:
    sides = (str(group).replace(",", " ") for group in record.get("groups", ()))
    what = f"the network splits{only_words(record)}"
    return f"{what}: {' | '.join(sides)}"


def _reset_words(record: TraceRecord) -> str:
    ends = " and ".join(record.get("targets", ()))
    return f"the connections between {ends} break" if record.get("count") else ""


def _routes_words(record: TraceRecord) -> str:
    sides = " | ".join(record.get("groups")).replace(",", " ")
    return f"no route is left between: {sides}" if sides else ""


def only_words(record: TraceRecord) -> str:
    """Name the messages that a network fault affects, if not all."""
    kinds = record.get("only", ())
    return f" for {' and '.join(kinds)} traffic" if kinds else ""


def _role_words(record: TraceRecord) -> str:
    if record.get("from") is None:
        return ""
    return f"{record.get('subject')} is a {record.get('to')} now"


def _slow_words(record: TraceRecord) -> str:
    cost = int(record.get("service_time") or 0)
    how = f"takes {span(cost)} for every step" if cost else "is as fast as it was"
    return f"{record.node} {how}"


def _late_words(record: TraceRecord) -> str:
    late = record.get("lateness")
    return f"timers of {record.node} are {f'{late} late' if late else 'on time'}"


SENTENCES: dict[str, Callable[[TraceRecord], str]] = {
    "process.power": lambda one: f"{one.node} is switched {'on' if one.get('on') else 'off'}",
    "process.pause": lambda record: f"{record.node} freezes",
    "process.resume": lambda record: f"{record.node} goes on",
    "process.slow": _slow_words,
    "process.late": _late_words,
    "network.partition": _partition_words,
    "network.link": link_words,
    "network.routes": _routes_words,
    "switch.crash": lambda record: f"the switch {record.get('targets')[0]} loses power",
    "switch.restart": lambda record: f"the switch {record.get('targets')[0]} is back",
    "network.heal": lambda record: "the network heals",
    "network.reset": _reset_words,
    "node.role": _role_words,
    "node.removed": lambda record: f"{record.get('subject')} is removed from the swarm",
    "node.left": lambda record: f"{record.node} has left the swarm, which isn't told",
    "task.unbound": lambda record: (
        f"the start of a task of {record.get('service')} on {record.node} was interrupted: "
        "it counts as running, healthy or not, but gets no DNS name and no requests"
    ),
    "disk.fault": lambda record: f"disk of {record.node} {describe_disk(record)}",
    "clock.fault": lambda record: f"clock of {record.node} {clock_words(record)}",
}
"""Records that are told one by one. Empty: nothing is said."""
