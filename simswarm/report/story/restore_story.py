"""Tells which state a restored backup takes the swarm back to, and which changes are lost."""

from __future__ import annotations

from simswarm.report.facts.history import RunHistory
from simswarm.report.sentences import format_time
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.trace.consensus import ChangeLost, StoreRestored
from simswarm.swarm.base.words import join_names, plural


def describe_restored_state(record: StoreRestored, run_length: Duration) -> str:
    """Describe a `store.restored` record."""
    time = format_time(record.time, run_length, unit=" s")
    if time == format_time(record.taken, run_length, unit=" s"):
        return f"the swarm is back at the state of {time}"
    if record.time < record.taken:
        return f"the swarm is back at the state before {time}: the backup lacks later changes"
    return f"the swarm has the state of {time}: {record.node} has caught up since its restore"


def describe_lost_change(record: ChangeLost, history: RunHistory) -> str:
    """Describe a `store.lost` record."""
    kind = record.type
    subject = record.subject if kind in ("service", "node") else f"the {kind} {record.subject}"
    if record.action == "remove":
        return f"{subject} is {'listed again' if kind == 'node' else 'back'}: its removal is lost"
    if record.action == "create":
        if kind == "node":
            return _describe_unknown_node(record.subject, history)
        return f"{subject} is gone: its creation is lost"
    if kind == "cluster":
        subject = "the swarm's settings"
    text = f"changes to {subject} are lost: {join_names(record.settings)}"
    if "root CA" in record.settings:
        text += "; a node that trusts only the newer root must leave and join again"
    return text


def _describe_unknown_node(name: str, history: RunHistory) -> str:
    text = f"{name} joined too late for the backup, so the swarm doesn't know it"
    if name in history.without_swarm:
        return text
    count = sum(container.node == name for container in history.running.values())
    running = f"keeps running {plural(count, 'container')}, and " if count else ""
    return f"{text}: it {running}must leave and join again"
