"""Finds reasons why the numbers of a sweep could mislead.

A mistyped image or variable gives the same results in every cell, and an update that is rolled back
converges sooner than one that succeeds.

The notes also explain missing numbers: a task that fits on no node prevents convergence.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from simswarm.files.userfiles import open_file
from simswarm.runner.expectations.availability import DOWN_AT_END, DOWN_AT_WINDOW_END
from simswarm.runner.journal import Journal, Row
from simswarm.runner.state.lost_quorum import NO_QUORUM_AT_END
from simswarm.runner.state.stalled_store import STORE_STALLED
from simswarm.runner.state.unbound_tasks import UNBOUND_TASKS
from simswarm.scenario.loading.lint import format_unused_image_warnings
from simswarm.scenario.loading.variables import describe_unused_variable, find_used_variables
from simswarm.scenario.model import Scenario
from simswarm.scenario.text.settings import split_path
from simswarm.swarm.base.words import plural

_BEGIN_FAILED = "`begin: converged` failed"
_FAILED_UPDATE_STATES = {
    "paused": "was paused",
    "rollback_started": "was being rolled back",
    "rollback_paused": "was paused during its rollback",
    "rollback_completed": "was rolled back",
}


def format_unused_setting_warnings(
    original: Scenario, varied: Scenario, paths: Sequence[str]
) -> dict[tuple[str, str], str]:
    """Return a warning for each image and variable without effect in a cell, by section and name.

    Args:
        original: The scenario of the sweep.
        varied: The scenario with the cell's values.
        paths: The paths that the grid varies.
    """
    images = format_unused_image_warnings(varied)
    warnings = {("images", name): warning for name, warning in images.items()}
    used = find_used_variables(varied.stack, varied.events)
    # Cells have their files inlined, so only the original still uses a variable in a file's name.
    used_originally = find_used_variables(original.stack, original.events)
    grid_keys = [split_path(path) for path in paths]
    for name in varied.env:
        if name in used or (name in used_originally and ["env", name] not in grid_keys):
            continue
        warnings["env", name] = describe_unused_variable(name, used)
    return warnings


def describe_run(result: Mapping[str, Any]) -> list[str]:
    """Return notes on a failed start, a lost quorum, misleading times, updates and stuck tasks."""
    notes = []
    if find_begin_failure(result) is not None:
        notes.append(f"{_BEGIN_FAILED}, so the scenario never began")
    notes += [warning for warning in result["warnings"] if warning.startswith(NO_QUORUM_AT_END)]
    notes += [
        note
        for note in (STORE_STALLED, UNBOUND_TASKS)
        if any(warning.startswith(note) for warning in result["warnings"])
    ]
    notes += [
        f"the time of '{expectation['name']}' skips an earlier convergence, "
        "whose `stable` period was interrupted"
        for expectation in result["expectations"]
        if expectation.get("interrupted")
    ]
    notes += [
        f"'{expectation['name']}' measured no recovery (a node fault can target "
        "`random(running(SERVICE))`): the services stayed converged after the event"
        for expectation in result["expectations"]
        if expectation.get("undisturbed")
    ]
    notes += [
        f"the time of '{expectation['name']}' may not be due to its event alone: "
        "an earlier update was still in progress"
        for expectation in result["expectations"]
        if expectation.get("overlaps_update")
    ]
    notes += [
        f"'{expectation['name']}' counts as 0 s because no election was needed"
        for expectation in result["expectations"]
        if expectation["kind"] == "leader_elected"
        and expectation["verdict"] == "pass"
        and expectation["measured"] is None
    ]
    notes += [
        f"'{expectation['name']}' covers only part of an outage: the service was {remark}"
        for expectation in result["expectations"]
        for remark in (DOWN_AT_END, DOWN_AT_WINDOW_END)
        if remark in expectation["message"]
    ]
    notes += describe_failed_updates(result)
    for name, service in result["services"].items():
        reasons = {
            task["error"]
            for task in service["tasks"]
            if task["state"] == "pending" and task["desired_state"] != "shutdown" and task["error"]
        }
        notes += [
            f"{name} ended with unschedulable tasks: '{reason}'" for reason in sorted(reasons)
        ]
    return notes


def describe_failed_updates(result: Mapping[str, Any]) -> list[str]:
    """Return a note for each service whose last update was paused or rolled back."""
    return [
        f"the update of {name} {failure}"
        for name, service in result["services"].items()
        if (failure := _FAILED_UPDATE_STATES.get(service["update_outcome"]))
    ]


def find_begin_failure(result: Mapping[str, Any]) -> str | None:
    """Return the reason why a run's `begin: converged` failed, or None if it didn't fail."""
    for expectation in result["expectations"]:
        if expectation["kind"] == "begin" and expectation["verdict"] != "pass":
            return f"{_BEGIN_FAILED}: {expectation['message']}"
    return None


def list_checks_not_passed(result: Mapping[str, Any]) -> list[str]:
    """Return the names of a run's failed or undecided expectations, and violated invariants."""
    return [
        *(check["name"] for check in result["expectations"] if check["verdict"] != "pass"),
        *(check["name"] for check in result["invariants"] if check["violations"]),
    ]


def read_notes(folder: Path) -> dict[tuple[str, str], list[str]]:
    """Return the notes in a sweep's journal, by cell and seed as they are written in `runs.csv`.

    Raises:
        OSError: The journal can't be opened.
        ValueError: The journal is damaged.
    """
    notes_by_run = {}
    with open_file(Journal(folder).path) as file:
        for line in file:
            if not line.endswith(b"\n"):  # The sweep was interrupted while it wrote this line.
                break
            match json.loads(line):
                case {"cell": cell, "seed": seed, "notes": list(notes)}:
                    notes_by_run[str(cell), str(seed)] = [str(note) for note in notes]
                case {"notes": _}:
                    raise ValueError("a line has invalid notes")
    return notes_by_run


def summarize_unmet_premises(rows: Iterable[Row]) -> list[str]:
    """Return a note if the times of some runs were measured although an event didn't happen."""
    errors = [str(row["error"]) for row in rows if row.get("error")]
    errors = [error for error in errors if not error.startswith(_BEGIN_FAILED)]
    if not errors:
        return []
    name, _, _ = errors[0].partition(":")
    return [f"{plural(len(errors), 'run')} didn't go as written ({name}); see `error` in runs.csv"]


def summarize_notes(rows: Iterable[Row]) -> list[str]:
    """Return notes such as `the update of api was rolled back in 3 runs`."""
    counts = Counter(note for row in rows for note in row.get("notes", ()))
    return [f"{note} in {plural(count, 'run')}" for note, count in sorted(counts.items())]
