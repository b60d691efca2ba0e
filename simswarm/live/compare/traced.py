"""Converts the trace of a run, simulated or live, into a history."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from simswarm.live.compare.history import (
    History,
    NodeChange,
    TaskChange,
    TaskHistory,
    UpdateChange,
    leader_changes,
)
from simswarm.live.compare.networks import BY_LABEL, traced_networks
from simswarm.live.compare.steps import END_CONTAINER, Step, label_changes, steps_of_command
from simswarm.report import knowledge
from simswarm.scenario.grammar.targets import Named
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND

Record = Mapping[str, Any]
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
"""The kinds of records that are used."""


def read_trace(name: str, records: Iterable[Record], end: float, scenario: Scenario) -> History:
    """Return the history in trace records.

    Args:
        name: the name of the run.
        records: the records as JSON objects.
        end: when the run ended.
        scenario: the scenario that was run.
    """
    seen = [record for record in records if record["kind"] in USED_KINDS]
    initial_labels = [
        (0.0, node, key, value)
        for node, own in scenario.cluster.nodes.items()
        for key, value in dict(own.labels).items()
    ]
    rates: dict[str, float] = {}
    for flow in scenario.traffic:
        to = flow.to.name if isinstance(flow.to, Named) else BY_LABEL
        rates[to] = rates.get(to, 0.0) + SECOND / flow.rate.interval
    tasks = tuple(_tasks(seen))
    calls = [record for record in seen if record["kind"] == "call" and not record.get("error")]
    roles = [record for record in seen if record["kind"] == "node.role"]
    leads = [record for record in seen if record["kind"] == "raft.role"]
    return History(
        name=name,
        steps=tuple(sorted(_steps(seen), key=lambda step: step.t)),
        tasks=tasks,
        nodes=tuple(_nodes(seen)),
        updates=tuple(
            UpdateChange(record["t"], record["service"], record["to"], record["message"])
            for record in seen
            if record["kind"] == "service.update" and record["to"]
        ),
        leaders=tuple(
            leader_changes((lead["t"], lead["node"]) for lead in leads if lead["role"] == "leader")
        ),
        managers=frozenset(
            [role["subject"] for role in roles if role["to"] == "manager"]
            + [lead["node"] for lead in leads]
        ),
        end=end,
        networks=traced_networks(seen, rates),
        clients=frozenset(
            [flow.source for flow in scenario.traffic]
            + [task.service for task in tasks if not task.slot.isdigit()]
        ),
        labels=(
            *initial_labels,
            *((call["t"], *change) for call in calls for change in label_changes(call["method"])),
        ),
    )


def _steps(records: Iterable[Record]) -> Iterator[Step]:
    """Return the commands and faults. A command counts from its first attempt, as in recordings."""
    groups: dict[Any, list[str]] = {}
    tried: dict[str, float] = {}
    for record in records:
        kind, t = record["kind"], record["t"]
        if kind == "call":
            line = record["method"]
            began = tried.setdefault(line, round(t - float(record.get("duration") or 0), 6))
            if not record.get("error"):
                del tried[line]
                steps = steps_of_command(began, line, record["target"] or "", t - began)
                yield from (step for step in steps if step.verb != "create")
        elif kind == "service.spec" and record["action"] == "create":
            # created by a command, or by the scenario's own stack
            name = record["service"]
            yield Step(t, "create", name, f"service create {name}")
        elif kind == "event" and record["action"] == "container" and record["targets"]:
            service = record["text"].removeprefix("container ").partition(".")[0]
            yield Step(t, END_CONTAINER, service, record["text"])
        elif kind in FAULTS:
            for node in record["targets"]:
                yield Step(t, FAULTS[kind], node, f"{FAULTS[kind]} {node}", on_node=True)
        elif kind == "network.partition":
            # all nodes outside the largest part are cut off
            parts = sorted((group.split(",") for group in record["groups"]), key=len)
            groups[record["fault"]] = [node for part in parts[:-1] for node in part]
            for node in groups[record["fault"]]:
                yield Step(t, "cut off", node, f"cut off {node}", on_node=True)
        elif kind == "network.heal":
            ended = [record["fault"]] if record["fault"] is not None else list(groups)
            for node in [node for fault in ended for node in groups.pop(fault, [])]:
                yield Step(t, "reconnect", node, f"reconnect {node}", on_node=True)


def _tasks(records: Iterable[Record]) -> Iterator[TaskHistory]:
    by_task: dict[str, list[Record]] = {}
    for record in records:
        if record["kind"] in ("task.state", "task.message", "task.removed"):
            by_task.setdefault(record["task"], []).append(record)
    for seen in by_task.values():
        changes = []
        gone, first, desired, exit = None, seen[0], "running", None
        for record in seen:
            if record["kind"] == "task.removed":
                gone = record["t"]
                continue
            desired = record.get("desired", desired)
            exit = record.get("exit_code", exit)
            state = record.get("to") or record["state"]
            node = record["assigned"] or ""
            changes.append(TaskChange(record["t"], state, desired, record["error"], exit, node))
        if changes:
            slot = str(first["slot"] or first["assigned"] or "")
            image = first.get("image", "")
            yield TaskHistory(
                first["service"], slot, image, first["t"], tuple(changes), gone, first["task"]
            )


def _nodes(records: Iterable[Record]) -> Iterator[NodeChange]:
    for record in records:
        if record["kind"] == "node.state":
            yield NodeChange(record["t"], record["subject"], record["to"], record["message"])
        elif record["kind"] == "node.removed":
            yield NodeChange(record["t"], record["subject"], "gone")
