"""The state of the swarm around a task, which explains why a component acted or has to wait."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Literal, TypeAlias

from simswarm.docker.units import truncate_with_ellipsis
from simswarm.report.facts.history import RunHistory
from simswarm.report.task_path.path import PathStep, TaskPath
from simswarm.swarm.base.time import MICROSECOND, SECOND, Instant
from simswarm.swarm.base.trace import committed, consensus, faults, scenario
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.image_names import shorten_digest

_HOST_FLAG = re.compile(r"^(--host|-H) \S+ ")
_SERVICE_WRITE = re.compile(
    r"\bservice (create|update|scale|rollback)\b|\bstack (deploy|up)\b|\bPOST \S*/services/"
)
_MAX_REQUEST_LENGTH = 120

_Change: TypeAlias = (
    committed.ServiceSpecChanged
    | committed.UpdateStateChanged
    | committed.NodeStateChanged
    | committed.NodeRemoved
    | committed.NodeAvailabilityChanged
)
_NodeState: TypeAlias = committed.NodeStateName | Literal["removed"]


@dataclass
class SpecChange:
    """A stored version of a service's spec, and the request that caused it."""

    record: committed.ServiceSpecChanged
    calls: list[scenario.CallEnded] = field(default_factory=list)
    """The calls that may have caused the change. A call is recorded only when it has ended."""
    is_call_certain: bool = False
    is_automatic_rollback: bool = False
    paths: list[TaskPath] = field(default_factory=list)
    """The tasks that were created from this spec."""

    def build_step(self) -> PathStep:
        """Return the first step of a task that was created from this spec."""
        record = self.record
        count = (
            plural(record.replicas or 0, "replica") if record.mode == "replicated" else record.mode
        )
        spec = f"service {record.service} ({count}, {shorten_digest(record.image)})"
        text = f"began a new run of {spec}" if record.action == "rerun" else f"stored {spec}"
        if self.is_automatic_rollback:
            text = f"no request; an automatic rollback restored {spec}"
        elif len(self.calls) == 1:
            call = self.calls[0]
            request = " ".join(_HOST_FLAG.sub("", call.method).split())
            request = truncate_with_ellipsis(request, _MAX_REQUEST_LENGTH)
            forwarded = "" if call.node == record.node else f", forwarded by {call.node},"
            text = f"accepted `{request}`{forwarded} and {text}"
        return PathStep(record.t_ns, "API", "done", record.node, text)

    def is_named_by(self, request: str) -> bool:
        """Return True if a command line refers to this service, or to its stack."""
        service = self.record.service
        words = re.split(r"[\s=]+", request)
        if words[:1] == ["stack"]:
            return any(service.startswith(f"{word}_") for word in words[2:])
        if self.record.action == "create":
            return ("--name", service) in pairwise(words)
        return "create" not in words[:2] and service in words


class SwarmContext:
    """Tracks the services, nodes and leaders of a swarm, record by record."""

    def __init__(self) -> None:
        self.specs: dict[str, SpecChange] = {}
        """The current spec of each service."""
        self.history = RunHistory()
        self._changes: list[SpecChange] = []
        self._committed: list[_Change] = []
        """The changes of services and nodes, kept because a forced new cluster may lose some."""
        self._updates: dict[str, committed.UpdateStateName | None] = {}
        self._joined_at: dict[str, Instant] = {}
        """The time at which each machine's current node object was created."""
        self._node_states: dict[str, _NodeState] = {}
        self._old_node_states: dict[str, _NodeState] = {}
        """The state of the previous node object of each machine that has joined again."""
        self._drained: set[str] = set()

    def on_record(self, record: TraceRecord) -> None:
        """Update the state with the next record of the trace."""
        self.history.on_record(record)
        if self.history.is_about_old_node(record):
            if isinstance(record, committed.NodeStateChanged):
                self._old_node_states[record.subject] = record.to
            elif isinstance(record, committed.NodeRemoved):
                self._old_node_states[record.subject] = "removed"
        elif isinstance(record, _Change):
            self._committed.append(record)
            self._on_committed_change(record)
        elif isinstance(record, consensus.NewClusterForced):
            self._discard_changes_after(record.index)
        elif isinstance(record, scenario.CallEnded) and _SERVICE_WRITE.search(record.method):
            self._on_call(record)

    def _discard_changes_after(self, index: int) -> None:
        """Rebuild the services and nodes from the changes up to Raft index `index`."""
        while self._committed and self._committed[-1].index > index:
            self._committed.pop()
        changes = self._changes
        self._changes = []
        self.specs = {}
        self._updates = {}
        self._drained = set()
        self._joined_at = {}
        self._node_states = {}
        for record in self._committed:
            self._on_committed_change(record)
        # The original objects also know their requests.
        self._changes = changes[: len(self._changes)]
        for change in self._changes:
            if (service := change.record.service) in self.specs:
                self.specs[service] = change

    def _on_committed_change(self, record: _Change) -> None:
        match record:
            case committed.ServiceSpecChanged(action="remove"):
                self.specs.pop(record.service, None)
                self._updates.pop(record.service, None)
            case committed.ServiceSpecChanged():
                self.specs[record.service] = change = SpecChange(record)
                self._changes.append(change)
            case committed.UpdateStateChanged():
                self._on_update_state(record)
            case committed.NodeStateChanged():
                subject = record.subject
                if record.previous is None:
                    self._joined_at[subject] = record.t_ns
                    self._old_node_states[subject] = self._node_states.get(subject, "unknown")
                self._node_states[subject] = record.to
            case committed.NodeRemoved():
                self._node_states[record.subject] = "removed"
            case committed.NodeAvailabilityChanged(to="drain"):
                self._drained.add(record.subject)
            case committed.NodeAvailabilityChanged():
                self._drained.discard(record.subject)

    def _on_update_state(self, record: committed.UpdateStateChanged) -> None:
        service = record.service
        self._updates[service] = record.to
        change = self.specs.get(service)
        if change is not None and change.record.index == record.index:
            is_requested = "manually" in record.message
            change.is_automatic_rollback = record.to == "rollback_started" and not is_requested

    def _on_call(self, call: scenario.CallEnded) -> None:
        """Attribute the spec changes during a call to that call.

        Calls can overlap. A call that names a service caused that service's change. Any other call
        is only a candidate, and is shown if there is no second candidate.
        """
        request = call.method
        # A stack deploy can fail after it has changed some of its services.
        if call.error and not request.startswith("stack"):
            return
        # The margin covers the rounding of `duration`.
        start = call.t_ns - round(call.duration * SECOND) - MICROSECOND
        during = []
        for change in reversed(self._changes):
            if change.record.t_ns < start:
                break
            if not change.is_call_certain:
                during.append(change)
        named = [change for change in during if change.is_named_by(request)]
        for change in named:
            change.calls = []
            change.is_call_certain = True
        for change in named or during:
            change.calls.append(call)
            for path in change.paths:
                path.steps[0] = change.build_step()

    def describe_missing_leader(self) -> str | None:
        """Return a reason if the trace shows that no manager is leading."""
        history = self.history
        if history.roles and all(node in history.outages for node in history.leaders):
            return "the swarm has no leader"
        return None

    def describe_outage(self, node: str) -> str | None:
        """Return the reason why a node can't work on its tasks, if there is one."""
        outage = self.history.outages.get(node)
        if outage is None:
            return None
        if isinstance(outage, faults.ProcessPaused):
            return f"{node} is {'frozen' if outage.machine else 'paused'}"
        return f"Docker isn't running on {node}"

    def describe_missing_session(self, node: str) -> str | None:
        """Return a reason if a node's agent isn't connected to the dispatcher."""
        if node in self.history.without_session:
            return f"{node} has no session with a manager"
        return None

    def find_reason_to_stop(self, path: TaskPath) -> str | None:
        """Return the reason why the orchestrator stops or replaces a task now, if it is known."""
        spec = self.specs.get(path.service)
        if spec is None:
            return "the service was removed"
        if path.desired == "remove" and spec.record.mode == "replicated":
            return f"the service was scaled to {plural(spec.record.replicas or 0, 'replica')}"
        if path.has_ended and path.state != "shutdown":
            cause = "" if path.oom_kill is None else f" ({path.oom_kill})"
            return f"it ended in the state {path.state}{cause}"
        states = self._node_states
        placements = [step.t for step in path.steps if step.component == "scheduler"]
        if placements and placements[-1] < self._joined_at.get(path.node, placements[-1]):
            states = self._old_node_states
        match states.get(path.node):
            case "down":
                return f"its node {path.node} is down"
            case "removed":
                return f"its node {path.node} was removed"
        if path.node in self._drained:
            return f"its node {path.node} is drained"
        match self._updates.get(path.service):
            case "updating":
                return "the service is being updated"
            case "rollback_started":
                return "the service is being rolled back"
        return None
