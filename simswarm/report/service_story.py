"""Summarises a run's trace records of services, secrets and configs in a few sentences.

Records of one service in quick succession (its tasks are scaled, replaced, started) form a burst,
and one sentence tells its result.

Not here: the rest of the story (`story.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TypeAlias

from simswarm.docker.units import plain_image
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.base.words import plural

BURST: Duration = 500 * MILLISECOND
"""Records within this time belong to the same burst."""
SETTLING: Duration = 100 * MILLISECOND
"""A task's failure and its replacement are an entry or two apart in the log, so a service must keep
its state for this long before the story says that all tasks run."""
LASTING: Duration = 5 * SECOND
"""The time that a task must wait for a reason before the story gives it."""
REPEATS = 5
RECENT = 10_000
"""Number of task changes that can be undone, if the managers that had committed them are lost."""
ENDED = ("complete", "failed", "rejected")
LIVE = ("new", "pending", "assigned", "accepted", "preparing", "ready", "starting", "running")


Say: TypeAlias = Callable[[Instant, str], None]
"""Adds a sentence to the story, perhaps for an earlier time than that of the last one."""


@dataclass(slots=True, eq=False)
class _ServiceState:
    """The state of one service in the story."""

    name: str
    tasks: dict[str, tuple[str, str]] = field(default_factory=dict)
    """Task → (state, desired state)."""
    wanted: int = 0
    """Number of tasks that should run and haven't ended."""
    running: int = 0
    """Number of tasks that run and should."""
    settled: bool = False
    is_job: bool = False
    completed: int = 0
    """Number of a job's complete tasks."""
    updating: bool = False
    burst_at: Instant | None = None
    told_wanted: int | None = 0
    """The last number of tasks that the story named. None: the next number isn't reported."""
    spec_at: Instant = 0
    """The time at which an operator last changed the service."""
    last_end: Instant = 0
    """The time at which a task last ended."""
    given_up: tuple[int, int] | None = None
    """The number of tasks before and after some ended without a restart. Reported at the end,
    because they may still be restarted."""
    failures: int = 0
    reasons: dict[str, None] = field(default_factory=dict)
    waits: dict[str, tuple[Instant, str]] = field(default_factory=dict)
    """Task that waits → since when, and the reason, until the story has told it."""
    runs: int = 0

    def set_task(self, id: str, state: str, desired: str) -> None:
        """Record a task's state."""
        self.forget(id)
        self.tasks[id] = (state, desired)
        self._count(state, desired, 1)

    def forget(self, id: str) -> None:
        """Forget a deleted task."""
        known = self.tasks.pop(id, None)
        if known is not None:
            self._count(*known, -1)

    def _count(self, state: str, desired: str, sign: int) -> None:
        if self.is_job:
            self.wanted += sign * (desired in ("ready", "complete") and state in LIVE)
            self.completed += sign * (state == "complete")
        elif desired in ("ready", "running"):
            # A task that ends during its restart delay is replaced when that is over.
            self.wanted += sign * (state in LIVE or desired == "ready")
            self.running += sign * (state == desired == "running")


class ServiceTelling:
    """Reports changes of services and their tasks."""

    def __init__(self, say: Say) -> None:
        self._say = say
        self._names: dict[str, str] = {}
        """Task id → the name in the story."""
        self._places: dict[str, dict[str, None]] = {}
        """Node name → tasks that should be there."""
        self._services: dict[str, _ServiceState] = {}
        self._waiting: dict[str, None] = {}
        """Services whose tasks wait for a reason that may soon be over."""
        self._open: dict[str, None] = {}
        """Services with a burst in progress."""
        self._changed: dict[str, Instant] = {}
        """Services to check when all records of this change have been read."""
        self._undo: deque[tuple[int, str, str, tuple[str, str] | None]] = deque(maxlen=RECENT)
        """Entry, service, task, and the task's previous state."""
        self._healthy: dict[str, None] = {}
        """Tasks whose containers have passed their health checks."""
        self._unhealthy: dict[str, str] = {}
        """Task whose container has failed its health check → the words for that."""
        self._needs: dict[str, TraceRecord] = {}
        """Task → the last record of a service that it needed in vain."""
        self._up = False
        self.is_brief = False
        """True while tasks are expected to move: only what an operator asks for is counted."""

    def swarm_is_up(self) -> None:
        """Treat the present state as known: the story begins after it."""
        self._up = True
        for service in self._services.values():
            service.told_wanted = service.wanted
            service.settled = service.running == service.wanted
            service.failures = service.runs = 0
            service.burst_at = service.given_up = None
            service.reasons.clear()
            service.waits.clear()
        self._open.clear()
        self._changed.clear()

    def take_back(self, known: int) -> None:
        """Undo the changes after this entry, which were lost with their managers."""
        while self._undo and self._undo[-1][0] > known:
            _, name, task, before = self._undo.pop()
            service = self._service(name)
            if before is None:
                service.forget(task)
            else:
                service.set_task(task, *before)
            service.told_wanted = service.wanted
            service.settled = service.running == service.wanted
            self._open.pop(name, None)
            self._changed.pop(name, None)

    def catch_up(self, now: Instant) -> None:
        """Report the bursts that are over by now, and reasons that have lasted."""
        for name in list(self._waiting):
            self._tell_reasons(self._services[name], now - LASTING)
        for name, t in list(self._changed.items()):
            if now - t > SETTLING:
                del self._changed[name]
                self._look(self._services[name], t)
        for name in list(self._open):
            service = self._services[name]
            assert service.burst_at is not None
            if now - service.burst_at > BURST:
                self._close(service)

    def close(self) -> None:
        """Report what is left at the end of the run."""
        for name in list(self._waiting):
            self._tell_reasons(self._services[name], None)
        for name, t in self._changed.items():
            self._look(self._services[name], t)
        for name in list(self._open):
            self._close(self._services[name])
        for service in self._services.values():
            if service.given_up is not None:
                before, left = service.given_up
                at = service.last_end
                ended = "what ended is" if before - left > 1 else "the one that ended is"
                self._say(at, f"{service.name} {before} -> {_tasks(left)}: {ended} not restarted")

    def tasks_on(self, node: str) -> int:
        """Return the number of tasks that should be on a node."""
        return len(self._places.get(node, {}))

    def on_task(self, record: TraceRecord) -> None:
        """Follow a change of a task's state or desired state."""
        service = self._service(str(record.get("service", "")))
        service.burst_at = record.t if service.burst_at is None else service.burst_at
        self._open[service.name] = None
        state, desired = str(record.get("to")), str(record.get("desired"))
        id = str(record.get("task"))
        self._note(service, record, id)
        service.waits.pop(id, None)
        service.set_task(id, state, desired)
        self._names[id] = name_of(record)
        here = self._places.setdefault(str(record.get("assigned")), {})
        if state in LIVE and desired in ("ready", "running", "complete"):
            here[id] = None
        else:
            here.pop(id, None)
        if state != record.get("from") and state in ENDED:
            service.last_end = record.t
            if state != "complete" or not service.is_job:
                self._ended(service, record)
        self._changed[service.name] = record.t

    def on_health(self, record: TraceRecord) -> None:
        """Follow a container's health: one that is stopped as unhealthy may still exit with 0."""
        id = str(record.get("task"))
        if record.get("healthy"):
            self._healthy[id] = None
            self._unhealthy.pop(id, None)
            return
        state, _ = self._service(str(record.get("service", ""))).tasks.get(id, ("", ""))
        if id in self._healthy or state == "running":
            words = f"turns unhealthy on {record.node}: it fails its health check and is stopped"
        else:
            words = f"is unhealthy on {record.node}: it never passed a health check and is stopped"
        need = self._needs.get(id)
        if need is not None and record.t - need.t <= BURST:
            words += f"; {_missing(need)}"
        self._unhealthy[id] = words

    def on_needs(self, record: TraceRecord) -> None:
        """Note the service for want of which a container exits or fails a health check."""
        self._needs[str(record.get("task"))] = record

    def on_removed(self, record: TraceRecord) -> None:
        """Follow the deletion of a task."""
        service, id = self._service(str(record.get("service", ""))), str(record.get("task"))
        self._note(service, record, id)
        service.waits.pop(id, None)
        service.forget(id)
        for known in (self._healthy, self._unhealthy, self._needs):
            known.pop(id, None)

    def on_message(self, record: TraceRecord) -> None:
        """Report why a task doesn't proceed."""
        error = str(record.get("error") or "")
        service = self._service(str(record.get("service", "")))
        if error:
            service.waits[str(record.get("task"))] = record.t, error
            self._waiting[service.name] = None

    def _tell_reasons(self, service: _ServiceState, limit: Instant | None) -> None:
        """Report why tasks wait, if they have since `limit`. New leaders, for example, find no
        suitable node until nodes have registered."""
        for task, (t, error) in list(service.waits.items()):
            if limit is not None and t > limit:
                continue
            del service.waits[task]
            if error not in service.reasons and len(service.reasons) < REPEATS:
                service.reasons[error] = None
                self._say(t, f"{service.name} has tasks that wait: {error}")
        if not service.waits:
            self._waiting.pop(service.name, None)

    def on_spec(self, record: TraceRecord) -> None:
        """Report that a service was created, changed or removed."""
        service = self._service(str(record.get("service", "")))
        action = record.get("action")
        service.spec_at, service.given_up = record.t, None
        if action in ("create", "update") and str(record.get("mode")).endswith("-job"):
            service.is_job, service.completed, service.settled = True, 0, False
        if action == "create" and self._up:
            replicas = record.get("replicas")
            many = "one task" if replicas is None else _tasks(int(replicas))
            if service.is_job:
                many += " to complete"
            image = plain_image(str(record.get("image")))
            tasks = f"{many} of {image}{' per node' if replicas is None else ''}"
            self._say(record.t, f"{service.name} is deployed: {tasks}")
            service.told_wanted = None if replicas is None else int(replicas)
        elif action == "remove":
            self._say(record.t, f"{service.name} is removed")
            self._services.pop(service.name, None)
            self._open.pop(service.name, None)
            self._changed.pop(service.name, None)
            self._waiting.pop(service.name, None)

    def on_update(self, record: TraceRecord) -> None:
        """Report that an update started, paused, ended or is rolled back."""
        service = self._service(str(record.get("service", "")))
        state = str(record.get("to") or "")
        message = str(record.get("message") or "")
        why = " ".join(self._names.get(word, word) for word in message.split(" "))
        sentence = {
            "updating": f"update of {service.name} begins",
            "paused": f"update of {service.name} is paused: {why}",
            "completed": f"update of {service.name} is complete",
            "rollback_started": f"update of {service.name} is rolled back: {why}",
            "rollback_paused": f"rollback of {service.name} is paused: {why}",
            "rollback_completed": f"rollback of {service.name} is complete",
        }.get(state)
        service.updating = state in ("updating", "rollback_started")
        if sentence:
            self._say(record.t, sentence)

    def _note(self, service: _ServiceState, record: TraceRecord, task: str) -> None:
        before = service.tasks.get(task)
        self._undo.append((int(record.get("index") or 0), service.name, task, before))

    def _service(self, name: str) -> _ServiceState:
        return self._services.setdefault(name, _ServiceState(name))

    def _look(self, service: _ServiceState, t: Instant) -> None:
        """Report when a service has reached its desired tasks."""
        if service.is_job:
            self._look_at_job(service, t)
            return
        wanted, running = service.wanted, service.running
        complete = running == wanted
        if complete and not service.settled and wanted and not (service.updating or self.is_brief):
            self._close(service)
            service.runs += 1
            if service.runs <= REPEATS:
                which = (
                    f"all {wanted} {service.name} tasks run"
                    if wanted > 1
                    else (f"the {service.name} task runs")
                )
                self._say(t, which)
        service.settled = complete

    def _look_at_job(self, service: _ServiceState, t: Instant) -> None:
        """Report when a job is complete."""
        done = service.wanted == 0 and service.completed > 0
        if done and not service.settled:
            self._say(t, f"{service.name} is done: {_tasks(service.completed)} complete")
        service.settled = done

    def _close(self, service: _ServiceState) -> None:
        """End a burst: report the desired number of tasks, if it has changed."""
        at, service.burst_at = service.burst_at, None
        self._open.pop(service.name, None)
        wanted, before = service.wanted, service.told_wanted
        if at is None or service.is_job or service.updating or wanted == before:
            return
        service.told_wanted = wanted
        if before is None or (self.is_brief and at - service.spec_at > BURST):
            return
        states = service.tasks.values()
        ended = any(state in ENDED and desired != "remove" for state, desired in states)
        # tasks that were lost with their node didn't end by themselves
        lost = any(state in LIVE and desired == "shutdown" for state, desired in states)
        if wanted < before and ended and at - service.spec_at > BURST and not lost:
            first = before if service.given_up is None else service.given_up[0]
            service.given_up = first, wanted
            return
        if service.given_up is not None and wanted >= service.given_up[0]:
            service.given_up = None  # it was only pending
            return
        self._say(at, f"{service.name} {before} -> {_tasks(wanted)}")

    def _ended(self, service: _ServiceState, record: TraceRecord) -> None:
        """Report that a task failed, or ended without an error though it isn't a job's."""
        service.failures += 1
        if service.failures > REPEATS:
            return
        name, node, state = name_of(record), record.get("assigned"), record.get("to")
        code = record.get("exit_code")
        why = str(record.get("error") or "")
        why = why or (f"exit {code}" if code is not None else str(record.get("message") or ""))
        unhealthy, need = (
            self._unhealthy.get(record.get("task")),
            self._needs.get(record.get("task")),
        )
        if unhealthy and (state == "complete" or record.get("desired") in ("ready", "running")):
            what = f"{name} {unhealthy}"
        elif need is not None and need.get("effect") == "exit" and code == 1:
            what = f"{name} exits with 1: {_missing(need)}"
        elif state == "complete":
            what = f"{name} ends by itself on {node}"
        elif record.get("desired") in ("shutdown", "remove"):  # it was replaced before it ended
            what = f"the old {name.removeprefix('the ')} on {node} has ended: {why}"
        else:
            what = f"{name} {'is rejected' if state == 'rejected' else 'fails'} on {node}: {why}"
        tail = "; more of these are not told" if service.failures == REPEATS else ""
        self._say(record.t, f"{what}{tail}")


def converged_words(record: TraceRecord) -> str:
    """Say what runs at the start of a scenario with `begin: converged`."""
    running = [one.split("=") for one in record.get("tasks")]
    parts = [f"{name} runs {_tasks(int(count))}" for name, count in running]
    parts += [f"{name} is done" for name in record.get("jobs")]
    what = ", ".join(parts) or "no service runs"
    return f"swarm has converged, leader {record.get('leader')}: {what}"


def name_of(record: TraceRecord) -> str:
    """Return `web.3`, or `the glob task` of a node."""
    slot = record.get("slot")
    service = record.get("service")
    return f"the {service} task" if slot is None else f"{service}.{slot}"


def _missing(need: TraceRecord) -> str:
    """Return the words for an `application.needs` record."""
    error = need.get("error")
    return f"{need.get('name')} doesn't answer" + (f" ({error})" if error else "")


def _tasks(count: int) -> str:
    return plural(count, "task")


TOGETHER: Duration = 10 * SECOND
"""Nodes that follow each other within this time are named in one sentence."""
MOST_NAMES = 4


def _names(names: list[str], kind: str) -> str:
    return f"{len(names)} {kind}" if len(names) > MOST_NAMES else ", ".join(names)


class _Group:
    """A sentence to which nodes and services may still be added."""

    def __init__(self, since: Instant, tell: Callable[[str], None]) -> None:
        self.since = since
        self.tell = tell
        self.nodes: list[str] = []
        self.services: list[str] = []


class SecretTelling:
    """Reports deliveries and removals of secrets."""

    def __init__(self, write: Callable[[Instant], Callable[[str], None]]) -> None:
        """`write` starts a line at a given time and returns the function that sets its text."""
        self._write = write
        self._open: dict[tuple[str, str], _Group] = {}

    def on_record(self, record: TraceRecord) -> None:
        """Add a delivery or removal of a secret."""
        key = (record.kind, str(record.get("secret", "")))
        group = self._open.get(key)
        if group is None or record.t - group.since > TOGETHER:
            group = self._open[key] = _Group(record.t, self._write(record.t))
        service = str(record.get("service"))
        for name, names in ((record.node, group.nodes), (service, group.services)):
            if name not in names:
                names.append(name)
        nodes = _names(group.nodes, "nodes")
        if record.kind == "secret.delivered":
            services = _names(group.services, "services")
            group.tell(f"secret {key[1]} is handed to {nodes}, for {services}")
        else:
            group.tell(f"secret {key[1]} is taken back from {nodes}")
