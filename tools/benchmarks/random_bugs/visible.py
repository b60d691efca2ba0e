"""Reduces a trace to what a user would see of the run, so that two runs can be compared.

Times, ids, addresses, the order of events and the placement of tasks are left out: a harmless
change moves those, too.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from hashlib import sha256

import msgspec

from simswarm.swarm.base.trace import TraceRecord

Facts = dict[str, list[str]]
"""Aspect → sorted statements about a run."""

ASPECTS = {
    "services": "the number of running tasks of each service and image at the end",
    "containers": "the number of running containers of each service at the end",
    "updates": "the last state of each service's update",
    "nodes": "each node's state, availability and role at the end",
    "tables": "the number of each service's entries in each node's tables at the end",
    "task errors": "the errors that any task had",
    "commands": "the errors that any command ended with",
    "requests": "the causes of failed requests",
}
_VARYING = re.compile(r"\b[a-z0-9]{25}\b|\w*\d[\w.:]*")


def digest(records: Sequence[TraceRecord]) -> str:
    """Return a hash of a whole trace."""
    return sha256(msgspec.json.encode(list(records))).hexdigest()[:16]


def facts(records: Sequence[TraceRecord]) -> Facts:
    """Return the statements about a run for each of `ASPECTS`."""
    end: dict[str, dict[Sequence[str], str]] = {aspect: {} for aspect in ASPECTS}
    for record in records:
        for aspect, subject, statement in _states(record):
            end[aspect][subject] = statement
        for aspect, error in _errors(record):
            general = _VARYING.sub("N", error)
            end[aspect][general] = general
        if record.kind == "process.crash" and not record.get("containers"):
            for aspect in ("containers", "tables"):
                own = end[aspect].items()
                end[aspect] = {key: text for key, text in own if key[0] != record.node}
    counts = {aspect: Counter(filter(None, said.values())) for aspect, said in end.items()}
    return {
        aspect: sorted(text if count == 1 else f"{text} ×{count}" for text, count in own.items())
        for aspect, own in counts.items()
    }


def differences(correct: Facts, changed: Facts) -> Facts:
    """Return what a changed run lacks (-) and adds (+), for each aspect that differs."""
    return {
        aspect: (
            [f"- {text}" for text in correct[aspect] if text not in changed[aspect]]
            + [f"+ {text}" for text in changed[aspect] if text not in correct[aspect]]
        )
        for aspect in ASPECTS
        if correct[aspect] != changed[aspect]
    }


def subjects(found: Facts) -> set[str]:
    """Return what some `differences` are about, without their signs and counts."""
    return {_subject(aspect, line) for aspect, lines in found.items() for line in lines}


def without(found: Facts, unstable: Collection[str]) -> Facts:
    """Return `differences` without those about some `subjects`."""
    kept = {
        aspect: [line for line in lines if _subject(aspect, line) not in unstable]
        for aspect, lines in found.items()
    }
    return {aspect: lines for aspect, lines in kept.items() if lines}


def _subject(aspect: str, line: str) -> str:
    return f"{aspect}: {line[2:].partition(' ×')[0]}"


def _states(record: TraceRecord) -> Iterator[tuple[str, Sequence[str], str]]:
    """Return an aspect, a subject, and the statement that now holds of it (empty: none)."""
    get = record.get
    match record.kind:
        case "task.state" | "task.removed":
            running = get("to", None) == "running"
            yield "services", get("task"), f"{get('service')} {get('image')}" if running else ""
        case "engine.container" if get("action") in ("start", "die", "remove"):
            running = get("action") == "start"
            yield "containers", (record.node, get("task")), get("service") if running else ""
        case "service.update":
            yield "updates", get("service"), f"{get('service')} {get('to')}" if get("to") else ""
        case "node.state" | "node.availability" | "node.role":
            yield "nodes", (get("subject"), record.kind), f"{get('subject')} {get('to')}"
        case "node.removed":
            yield "nodes", (get("subject"), "node.state"), f"{get('subject')} removed"
        case "overlay.record":
            listed = f"{record.node} {get('service')}" if get("action") == "add" else ""
            yield "tables", (record.node, get("network"), get("task")), listed


def _errors(record: TraceRecord) -> Iterator[tuple[str, str]]:
    match record.kind:
        case "task.state" | "task.message" if record.get("error"):
            yield "task errors", record.get("error")
        case "call" if record.get("error"):
            yield "commands", f"{record.get('method')}: {record.get('error')}"
        case "request.failed":
            yield "requests", str(record.get("cause"))
