"""Refuses the backups, restores and `input`s that are impossible, whatever happens in the run.

What depends on the run is checked when the event fires (`runner/events/handlers/`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from simswarm.files.problems import Problem, did_you_mean
from simswarm.files.yamltext import Path
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.model import Event, Scenario, actions

_Refusal = tuple[str, Path, str, str]
"""A code, a path below the event's action, a message and a hint."""
_MAY_MAKE_MANAGER = re.compile(r"\bpromote\b|--role\b|\bjoin\b|\bleave\b")
"""Matches the docker commands after which a worker may be, or become, a manager."""


def find_restore_errors(reading: Reading) -> Iterator[Problem]:
    """Yield at most one error for each event that backs up, restores, or has an `input`."""
    scenario = reading.scenario
    for index, event in enumerate(scenario.events):
        refusal = None
        match event.action:
            case actions.Backup(node=node) if not event.may_fail:
                refusal = _check_is_manager(scenario, node, event)
            case actions.Restore() as restore:
                refusal = _check_restore(scenario, restore, event)
            case actions.Docker(input=str(source)):
                refusal = _check_source(scenario, "input", source, event)
        if refusal is not None:
            code, path, message, hint = refusal
            place = ("events", index, event.verb, *path)
            yield reading.document.problem(code, message, place, hint)


def _check_restore(scenario: Scenario, restore: actions.Restore, event: Event) -> _Refusal | None:
    node = restore.node
    if refusal := _check_source(scenario, "from", restore.source, event):
        return refusal
    source = scenario.event(restore.source)
    if source is not None and source.backup is not None and source.backup.node != node:
        original = source.backup.node
        message = f"a backup of {original} can't be restored on {node}, which has another address"
        hint = f"restore it on {original}, which stands for any machine with that address"
        return "E124", ("node",), message, hint
    first = next(other.restore.node for other in scenario.events if other.restore is not None)
    if first != node:
        message = f"only one manager can be restored, and another event restores {first}"
        hint = f"force a new cluster on {first}, and let {node} join it"
        return "E124", ("node",), message, hint
    if event.may_fail or scenario.nemesis is not None:
        return None
    # A note can stand in for an invalid event, or for an earlier one of a session.
    if not any(
        other.verb in ("crash", "patch", "disk", "note") and not _is_later(scenario, other, event)
        for other in scenario.events
    ):
        hint = f"stop it first, with `crash: {node}`"
        return "E124", ("node",), f"{node} is still running when it is restored", hint
    return None


def _check_is_manager(scenario: Scenario, node: str, event: Event) -> _Refusal | None:
    cluster = scenario.cluster
    if node not in cluster.worker_names or scenario.nemesis is not None or not cluster.formed:
        return None
    for other in scenario.events:
        may_change_roles = other.verb in ("promote", "join", "call", "note") or (
            other.docker is not None and _MAY_MAKE_MANAGER.search(other.docker.command)
        )
        if may_change_roles and not _is_later(scenario, other, event):
            return None
    hint = f"back up a manager, such as {cluster.manager_names[0]}"
    return "E124", (), f"{node} is a worker, so it has no copy of the swarm's state", hint


def _check_source(scenario: Scenario, key: str, id: str, event: Event) -> _Refusal | None:
    """Check that `from` names an earlier `backup` event, or `input` an earlier `docker` event."""
    verb = "backup" if key == "from" else "docker"
    source = scenario.event(id)
    hint = f"name the id of an earlier {verb} event"
    if source is None:
        ids = [other.id for other in scenario.events if other.id and other.verb == verb]
        return "E120", (key,), f"no event has the id '{id}'", did_you_mean(id, ids) or hint
    if source.verb not in (verb, "note"):
        return "E124", (key,), f"'{id}' is a {source.verb} event, not a {verb} event", hint
    if source is event or _is_later(scenario, source, event):
        return "E124", (key,), f"'{id}' hasn't happened yet when this event fires", hint
    return None


def _is_later(scenario: Scenario, event: Event, other: Event) -> bool:
    """Return True if an event can't fire before another event, in any run."""
    delay = 0
    for _ in scenario.events:  # bounded, because `after` may form a cycle
        if event.after is None or (awaited := scenario.event(event.after.id)) is None:
            break
        if awaited is other:
            return other.every is None
        delay += event.after.delay
        event = awaited
    start = event.at if event.every is None else event.every.start
    return start is not None and other.at is not None and start + delay > other.at
