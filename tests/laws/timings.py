"""The laws that relate the timings of one expectation, as checks of one scenario.

Each check yields a description of every violation. Events and windows lie on whole seconds.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import ceil
from random import Random

import simswarm
from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.runner.results.run import Run
from simswarm.worlds.sim.machine.containers import LOST
from tests.laws.scenarios import Document


def _get_keys(entry: Document) -> Document:
    """Return the mapping with an expectation's timing, which for a condition is the entry."""
    return next((value for value in entry.values() if isinstance(value, dict)), entry)


def _retime(entry: Document, name: str, **timing: str) -> Document:
    """Return a copy of an expectation with another name and timing."""
    keys = _get_keys(entry)
    retimed = {key: keys[key] for key in keys if key not in ("after", "within", "during")} | timing
    if keys is entry:
        return retimed | {"name": name}
    return dict.fromkeys(entry, retimed) | {"name": name}


def _resolve_time(moment: str, run: Run) -> float | None:
    """Return the seconds of a moment such as `e1 + 5s`, or None if it isn't a past event's."""
    id, _, offset = moment.partition(" + ")
    if id not in run.result["marks"]:
        return None
    seconds = int(offset[:-1] or 0) * (60 if offset.endswith("m") else 1)
    return run.result["marks"][id] + seconds


def _rerun(scenario: Document, run: Run, expect: list[Document]) -> Run:
    """Repeat a run, with the same length and other expectations."""
    until = f"{ceil(run.result['simulated_seconds'])}s"
    return simswarm.run(scenario | {"expect": expect}, until=until)


# ── 5. A closed window stays decided ─────────────────────────────────────────────────────────


def check_closed_window(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Compare a run with one that ends just after a window whose expectation didn't fail."""
    results = {result.name: result for result in run.expectations}
    ends = {
        entry["name"]: end
        for entry in scenario["expect"]
        if results[entry["name"]].verdict != "fail"
        if (end := _resolve_time(_get_keys(entry).get("during", "").partition("..")[2], run))
    }
    for end in sorted(set(ends.values())):
        for early in simswarm.run(scenario, until=f"{ceil(end) + 1}s").expectations:
            if ends.get(early.name) == end and early.verdict == "fail":
                late = results[early.name]
                yield (
                    f"{early.name} fails after {end} s ({early.message}), "
                    f"but later gives {late.verdict} ({late.message})"
                )


# ── 6. The end is the default deadline ───────────────────────────────────────────────────────


def check_missing_deadline(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Compare each expectation without `within` with one whose deadline is the end of the run."""
    end = ceil(run.result["simulated_seconds"])
    pairs = []
    for entry in scenario["expect"]:
        after = _get_keys(entry).get("after", "")
        if (start := _resolve_time(after, run)) is not None and start < end:
            name = entry["name"]
            pairs += [
                _retime(entry, name, after=after),
                _retime(entry, f"{name} by the end", after=after, within=f"{end - start:.0f}s"),
            ]
    results = _rerun(scenario, run, pairs).expectations if pairs else []
    for without, within in zip(results[::2], results[1::2], strict=True):
        if (without.verdict, without.measured) != (within.verdict, within.measured):
            yield (
                f"{without.name} gives {without.verdict} ({without.message}) without a deadline, "
                f"but {within.verdict} ({within.message}) with one at the end"
            )


# ── 7. A distribution that was reached stays ─────────────────────────────────────────────────


def check_end(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Check at the end each `spread` or `placement` that passed when nothing else was to come."""
    last = scenario["events"][-1]
    passed = {result.name: result for result in run.expectations if result.verdict == "pass"}
    again = [
        _retime(entry, entry["name"], during="end")
        for entry in scenario["expect"]
        if entry["name"] in passed and entry.keys() & {"spread", "placement"}
        if _get_keys(entry).get("after", "").partition(" + ")[0] == last["id"]
        if not _has_later_cause(scenario, run, passed[entry["name"]].at)
        if not _was_update_unfinished(run, passed[entry["name"]])
    ]
    for result in _rerun(scenario, run, again).expectations if again else ():
        if result.verdict != "pass":
            yield (
                f"{result.name} passes ({passed[result.name].message}), "
                f"but gives {result.verdict} at the end ({result.message})"
            )


def _was_update_unfinished(run: Run, result: ExpectationResult) -> bool:
    """Return True if the tasks at the deadline decided, because an update was still in progress."""
    # Any earlier pass has a measured time.
    return result.measured is None and any(
        record.kind == "service.update" and record.t > result.at for record in run._records
    )


def _has_later_cause(scenario: Document, run: Run, time: float) -> bool:
    """Return True if, after a time, an event was undone, a node came up, or a program crashed."""
    undone = [
        _resolve_time(f"{event['id']} + {event['for']}", run)
        for event in scenario["events"]
        if "for" in event
    ]
    returned = [
        record.t
        for record in run._records
        if record.kind == "node.state" and record.get("from") in ("down", None)
    ]
    crashed = [
        record.t
        for record in run._records
        if record.kind == "task.state" and record.get("to") == "failed"
        if record.get("exit_code") != LOST
    ]
    return any(at > time for at in (*undone, *returned, *crashed))
