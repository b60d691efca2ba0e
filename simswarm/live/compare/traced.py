"""Convert the trace of a run, simulated or live, into a history."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from simswarm.live.compare.history import (
    History,
    NodeChange,
    TaskChange,
    TaskHistory,
    UpdateChange,
    leader_changes,
)
from simswarm.live.compare.networks import BY_LABEL, extract_network_observations
from simswarm.live.compare.steps import (
    END_CONTAINER,
    ScenarioStep,
    parse_command_steps,
    parse_label_changes,
)
from simswarm.scenario.grammar.targets import Named
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace import committed, consensus, faults
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import CallEnded, EventFired

_TaskRecord = committed.TaskStateChanged | committed.TaskMessageChanged | committed.TaskRemoved


def read_trace(
    name: str, records: Iterable[TraceRecord], end: float, scenario: Scenario
) -> History:
    """Build a run's `History` from its trace records.

    Args:
        name: the name of the run.
        records: the records of its trace.
        end: when the run ended.
        scenario: the scenario that was run.
    """
    relevant = [record for record in records if not record.is_full_only]
    initial_labels = [
        (0.0, node, key, value)
        for node, own in scenario.cluster.nodes.items()
        for key, value in dict(own.labels).items()
    ]
    rates: dict[str, float] = {}
    for flow in scenario.traffic:
        to = flow.to.name if isinstance(flow.to, Named) else BY_LABEL
        rates[to] = rates.get(to, 0.0) + SECOND / flow.rate.interval
    tasks = tuple(_extract_task_histories(relevant))
    calls = [record for record in relevant if isinstance(record, CallEnded) and not record.error]
    roles = [record for record in relevant if isinstance(record, committed.NodeRoleChanged)]
    leads = [record for record in relevant if isinstance(record, consensus.RaftRoleChanged)]
    return History(
        name=name,
        steps=tuple(sorted(_extract_steps(relevant), key=lambda step: step.t)),
        tasks=tasks,
        nodes=tuple(_extract_node_changes(relevant)),
        updates=tuple(
            UpdateChange(record.t, record.service, record.to, record.message)
            for record in relevant
            if isinstance(record, committed.UpdateStateChanged) and record.to
        ),
        leaders=tuple(
            leader_changes((lead.t, lead.node) for lead in leads if lead.role == "leader")
        ),
        managers=frozenset(
            [role.subject for role in roles if role.to == "manager"] + [lead.node for lead in leads]
        ),
        end=end,
        networks=extract_network_observations(relevant, rates),
        clients=frozenset(
            [flow.source for flow in scenario.traffic]
            + [task.service for task in tasks if not task.slot.isdigit()]
        ),
        labels=(
            *initial_labels,
            *((call.t, *change) for call in calls for change in parse_label_changes(call.method)),
        ),
    )


def _extract_steps(records: Iterable[TraceRecord]) -> Iterator[ScenarioStep]:
    """Return the commands and faults in a trace.

    A retried command gets the timestamp of its first attempt, as it does in recordings.
    """
    groups: dict[int, list[str]] = {}
    tried: dict[str, float] = {}
    for record in records:
        t = record.t
        match record:
            case CallEnded(method=line):
                began = tried.setdefault(line, round(t - record.duration, 6))
                if not record.error:
                    del tried[line]
                    steps = parse_command_steps(began, line, record.target, t - began)
                    yield from (step for step in steps if step.verb != "create")
            case committed.ServiceSpecChanged(action="create", service=name):
                # created by a command, or by the scenario's own stack
                yield ScenarioStep(t, "create", name, f"service create {name}")
            case EventFired(action="container", service=service) if record.targets:
                yield ScenarioStep(t, END_CONTAINER, service or "", record.text)
            case faults.ProcessCrashed():
                yield from _list_node_steps(t, "crash", record.targets)
            case faults.ProcessRestarted():
                yield from _list_node_steps(t, "boot", record.targets)
            case faults.ProcessPaused():
                yield from _list_node_steps(t, "freeze", record.targets)
            case faults.ProcessResumed():
                yield from _list_node_steps(t, "resume", record.targets)
            case faults.NetworkPartitioned(fault=fault):
                # all nodes outside the largest part are cut off
                parts = sorted((group.split(",") for group in record.groups), key=len)
                groups[fault] = [node for part in parts[:-1] for node in part]
                yield from _list_node_steps(t, "cut off", groups[fault])
            case faults.NetworkHealed():
                for fault in list(groups) if record.fault is None else [record.fault]:
                    yield from _list_node_steps(t, "reconnect", groups.pop(fault, []))


def _list_node_steps(t: float, verb: str, nodes: Iterable[str]) -> list[ScenarioStep]:
    return [ScenarioStep(t, verb, node, f"{verb} {node}", on_node=True) for node in nodes]


def _extract_task_histories(records: Iterable[TraceRecord]) -> Iterator[TaskHistory]:
    by_task: dict[str, list[_TaskRecord]] = {}
    for record in records:
        if isinstance(record, _TaskRecord):
            by_task.setdefault(record.task, []).append(record)
    for task_records in by_task.values():
        changes = []
        gone = None
        first = task_records[0]
        desired = "running"
        exit = None
        for record in task_records:
            if isinstance(record, committed.TaskRemoved):
                gone = record.t
                continue
            if isinstance(record, committed.TaskStateChanged):
                state, desired, exit = record.to, record.desired, record.exit_code
            else:
                state = record.state
            node = record.assigned or ""
            changes.append(TaskChange(record.t, state, desired, record.error, exit, node))
        if changes:
            slot = str(first.slot or first.assigned or "")
            image = first.image if isinstance(first, committed.TaskStateChanged) else ""
            yield TaskHistory(first.service, slot, image, first.t, tuple(changes), gone, first.task)


def _extract_node_changes(records: Iterable[TraceRecord]) -> Iterator[NodeChange]:
    for record in records:
        if isinstance(record, committed.NodeStateChanged):
            yield NodeChange(record.t, record.subject, record.to, record.message)
        elif isinstance(record, committed.NodeRemoved):
            yield NodeChange(record.t, record.subject, "gone")
