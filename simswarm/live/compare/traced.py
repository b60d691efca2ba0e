"""Convert the trace of a run, simulated or live, into a history."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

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
from simswarm.report.facts import knowledge
from simswarm.scenario.grammar.targets import Named
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace import TraceRecord

FAULTS = {
    "process.crash": "crash",
    "process.restart": "boot",
    "process.pause": "freeze",
    "process.resume": "resume",
}
USED_KINDS = frozenset(
    {
        *FAULTS,
        *("task.state", "task.removed", "task.message", "node.state", "node.removed", "node.role"),
        *("service.spec", "service.update", "raft.role", "call", "event", "network.partition"),
        *("network.heal", "swarm.up", "gossip.member", "request.failed"),
        *knowledge.KINDS,
    }
)
"""The kinds of trace records that a history is built from."""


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
    relevant = [record for record in records if record.kind in USED_KINDS]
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
    calls = [record for record in relevant if record.kind == "call" and not record.get("error")]
    roles = [record for record in relevant if record.kind == "node.role"]
    leads = [record for record in relevant if record.kind == "raft.role"]
    return History(
        name=name,
        steps=tuple(sorted(_extract_steps(relevant), key=lambda step: step.t)),
        tasks=tasks,
        nodes=tuple(_extract_node_changes(relevant)),
        updates=tuple(
            UpdateChange(record.t, record.get("service"), record.get("to"), record.get("message"))
            for record in relevant
            if record.kind == "service.update" and record.get("to")
        ),
        leaders=tuple(
            leader_changes((lead.t, lead.node) for lead in leads if lead.get("role") == "leader")
        ),
        managers=frozenset(
            [role.get("subject") for role in roles if role.get("to") == "manager"]
            + [lead.node for lead in leads]
        ),
        end=end,
        networks=extract_network_observations(relevant, rates),
        clients=frozenset(
            [flow.source for flow in scenario.traffic]
            + [task.service for task in tasks if not task.slot.isdigit()]
        ),
        labels=(
            *initial_labels,
            *(
                (call.t, *change)
                for call in calls
                for change in parse_label_changes(call.get("method"))
            ),
        ),
    )


def _extract_steps(records: Iterable[TraceRecord]) -> Iterator[ScenarioStep]:
    """Return the commands and faults in a trace.

    A retried command gets the timestamp of its first attempt, as it does in recordings.
    """
    groups: dict[Any, list[str]] = {}
    tried: dict[str, float] = {}
    for record in records:
        kind = record.kind
        t = record.t
        if kind == "call":
            line = record.get("method")
            if line is None:  # `shlex.split(None)` would read standard input.
                raise ValueError("a call has no method")
            began = tried.setdefault(line, round(t - float(record.get("duration") or 0), 6))
            if not record.get("error"):
                del tried[line]
                steps = parse_command_steps(began, line, record.get("target") or "", t - began)
                yield from (step for step in steps if step.verb != "create")
        elif kind == "service.spec" and record.get("action") == "create":
            # created by a command, or by the scenario's own stack
            name = record.get("service")
            yield ScenarioStep(t, "create", name, f"service create {name}")
        elif kind == "event" and record.get("action") == "container" and record.get("targets"):
            yield ScenarioStep(t, END_CONTAINER, record.get("service"), record.get("text"))
        elif kind in FAULTS:
            for node in record.get("targets"):
                yield ScenarioStep(t, FAULTS[kind], node, f"{FAULTS[kind]} {node}", on_node=True)
        elif kind == "network.partition":
            # all nodes outside the largest part are cut off
            parts = sorted((group.split(",") for group in record.get("groups")), key=len)
            groups[record.get("fault")] = [node for part in parts[:-1] for node in part]
            for node in groups[record.get("fault")]:
                yield ScenarioStep(t, "cut off", node, f"cut off {node}", on_node=True)
        elif kind == "network.heal":
            ended = [record.get("fault")] if record.get("fault") is not None else list(groups)
            for node in [node for fault in ended for node in groups.pop(fault, [])]:
                yield ScenarioStep(t, "reconnect", node, f"reconnect {node}", on_node=True)


def _extract_task_histories(records: Iterable[TraceRecord]) -> Iterator[TaskHistory]:
    by_task: dict[str, list[TraceRecord]] = {}
    for record in records:
        if record.kind in ("task.state", "task.message", "task.removed"):
            by_task.setdefault(record.get("task"), []).append(record)
    for task_records in by_task.values():
        changes = []
        gone = None
        first = task_records[0]
        desired = "running"
        exit = None
        for record in task_records:
            if record.kind == "task.removed":
                gone = record.t
                continue
            desired = record.get("desired", desired)
            exit = record.get("exit_code", exit)
            state = record.get("to", None) or record.get("state")
            node = record.get("assigned") or ""
            changes.append(TaskChange(record.t, state, desired, record.get("error"), exit, node))
        if changes:
            slot = str(first.get("slot") or first.get("assigned") or "")
            image = first.get("image", "")
            yield TaskHistory(
                first.get("service"),
                slot,
                image,
                first.t,
                tuple(changes),
                gone,
                first.get("task"),
            )


def _extract_node_changes(records: Iterable[TraceRecord]) -> Iterator[NodeChange]:
    for record in records:
        if record.kind == "node.state":
            yield NodeChange(
                record.t, record.get("subject"), record.get("to"), record.get("message")
            )
        elif record.kind == "node.removed":
            yield NodeChange(record.t, record.get("subject"), "gone")
