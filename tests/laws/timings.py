"""The laws that relate the timings of one expectation, as checks of one scenario.

Each check yields a description of every violation. A function `compare_…` also yields an empty
message for each comparison that agrees. A scenario's events and windows lie on whole seconds.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import lru_cache
from math import ceil
from random import Random

import simswarm
from simswarm.runner.results.run import Run
from simswarm.worlds.sim.machine.containers import LOST
from tests.laws.idleness import is_busy
from tests.laws.scenarios import Document

LASTING_KINDS = {"running", "spread", "placement"}
"""The kinds of expectation whose state must last, if they have a deadline."""
BUDGET_KINDS = {"availability", "data_kept", "raft"}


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
        # No single `within` ends all turns together: a later turn's deadline lies past the end.
        is_past_end = within.partial and within.message.startswith("without ")
        if is_past_end and without.verdict != "pass":
            continue
        if (without.verdict, without.measured) != (within.verdict, within.measured):
            yield (
                f"{without.name} gives {without.verdict} ({without.message}) without a deadline, "
                f"but {within.verdict} ({within.message}) with one at the end"
            )


# ── 7. A distribution that was reached stays ─────────────────────────────────────────────────


def check_end(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Check at the end each `spread` or `placement` that passed when nothing else was to come."""
    return filter(None, compare_with_end(scenario, run, random))


def compare_with_end(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Yield a message for each pass to which law 7 applies."""
    last = scenario["events"][-1]
    passed = {result.name: result for result in run.expectations if result.verdict == "pass"}
    again = [
        _retime(entry, entry["name"], during="end")
        for entry in scenario["expect"]
        if entry["name"] in passed and entry.keys() & {"spread", "placement"}
        if _get_keys(entry).get("after", "").partition(" + ")[0] == last["id"]
        if not _has_later_cause(scenario, run, passed[entry["name"]].at)
    ]
    for result in _rerun(scenario, run, again).expectations if again else ():
        if result.verdict == "pass":
            yield ""
        else:
            yield (
                f"{result.name} passes ({passed[result.name].message}), "
                f"but gives {result.verdict} at the end ({result.message})"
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


# ── 8. A shorter deadline turns no failure into a pass ───────────────────────────────────────


def check_shorter_deadline(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Give less time to each `running`, `spread` or `placement` that fails after a single event."""
    return filter(None, compare_with_shorter_deadlines(scenario, run, random))


def compare_with_shorter_deadlines(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Yield a message for each failure to which law 8 applies, with each of two deadlines."""
    scenario, run = _reduce_to_single_event(scenario, run)
    failed = _list_failed(scenario, run)
    for within in (random.choice(["1s", "3s", "5s"]), random.choice(["10s", "20s", "40s"])):
        # Each deadline has its own run, because a longer deadline would prolong that run.
        expect = [
            _retime(entry, entry["name"], after=_get_keys(entry)["after"], within=within)
            for entry in failed
        ]
        yield from _compare_failures(run, scenario | {"expect": expect}, f"within {within}")


def _reduce_to_single_event(scenario: Document, run: Run) -> tuple[Document, Run]:
    """Return a scenario that meets the preconditions of laws 8 and 9, and its run.

    The scenario keeps only its first event, without `for`, and has no `needs`. Each `running`,
    `spread` and `placement` gets two minutes from that event, or from its offset.
    """
    event = {key: value for key, value in scenario["events"][0].items() if key != "for"}
    if str(event.get("crash")).startswith("each("):  # Turns are several events with `for`.
        event["crash"] = "w1"
    expect = []
    for entry in scenario["expect"]:
        if entry.keys() & LASTING_KINDS:
            _, plus, offset = _get_keys(entry).get("after", "").partition(" + ")
            after = event["id"] + plus + offset
            expect.append(_retime(entry, entry["name"], after=after, within="2m"))
    reduced = {key: scenario[key] for key in scenario if key not in ("applications", "traffic")}
    reduced |= {"events": [event], "expect": expect}
    return reduced, _run_once(json.dumps(reduced)) if expect else run


@lru_cache(maxsize=1)
def _run_once(scenario: str) -> Run:
    """Run a scenario in JSON, unless the previous law has just done so."""
    return simswarm.run(json.loads(scenario))


def _list_failed(scenario: Document, run: Run) -> list[Document]:
    failed = {result.name for result in run.expectations if result.verdict == "fail"}
    return [entry for entry in scenario["expect"] if entry["name"] in failed]


def _compare_failures(run: Run, edited: Document, edit: str) -> Iterator[str]:
    """Yield a message for each expectation of an edited scenario, all of which failed in a run."""
    failures = {result.name: result.message for result in run.expectations}
    for result in simswarm.run(edited).expectations if edited["expect"] else ():
        if result.verdict == "pass":
            yield (
                f"{result.name} fails ({failures[result.name]}), "
                f"but passes {edit} ({result.message}) in {json.dumps(edited)}"
            )
        else:
            yield ""


# ── 9. An unused label turns no failure into a pass ──────────────────────────────────────────


def check_unused_label(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Set a label while Swarm works on a single event, after which an expectation fails."""
    return filter(None, compare_with_unused_label(scenario, run, random))


def compare_with_unused_label(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Yield a message for each failure to which law 9 applies, with each of up to two labels."""
    scenario, run = _reduce_to_single_event(scenario, run)
    failed = _list_failed(scenario, run)
    (event,) = scenario["events"]
    if not failed or (start := _resolve_time(event["id"], run)) is None:
        return
    # All of these lie before the deadline of two minutes.
    for delays in ((0.5, 1.5, 2.5), (4, 6, 9, 13, 20, 30, 45, 70, 100)):
        busy = {
            time: expect
            for time in (start + delay for delay in delays)
            if time < run.result["simulated_seconds"]
            if (expect := [e for e in failed if is_busy(run, _get_keys(e)["service"], time)])
        }
        if busy:
            time = random.choice(list(busy))
            # The command fails if the event has left no leader.
            label = {"at": f"{time}s", **_choose_unused_label(scenario), "may_fail": True}
            edited = scenario | {"events": [event, label], "expect": busy[time]}
            yield from _compare_failures(run, edited, f"with a label at {time} s")


def _choose_unused_label(scenario: Document) -> Document:
    """Return an action that sets a label, and changes no task.

    Whenever a node changes, Swarm replaces the node's outdated tasks of global services.
    """
    services = scenario["stack"]["services"].values()
    if any(service.get("deploy", {}).get("mode") == "global" for service in services):
        return {"docker": "network create --driver overlay --label unused=yes unused"}
    return {"label": {"m1": {"unused": "yes"}}}


# ── 10. A budget includes the recovery ───────────────────────────────────────────────────────


def check_budget(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Compare each budget for the first event alone with one that lasts from it until the end."""
    return filter(None, compare_budgets(scenario))


def compare_budgets(scenario: Document) -> Iterator[str]:
    """Yield a message for each budget that fails with `EVENT..end`."""
    event = scenario["events"][0]
    if str(event.get("crash")).startswith("each("):  # Several turns would be several events.
        event = event | {"crash": "each(w1)"}
    pairs = [
        _retime(entry, f"{entry['name']} {during}", during=during)
        for entry in scenario["expect"]
        if entry.keys() & BUDGET_KINDS
        for during in (f"{event['id']}..end", event["id"])
    ]
    results = (
        simswarm.run(scenario | {"events": [event], "expect": pairs}).expectations if pairs else []
    )
    for whole, budget in zip(results[::2], results[1::2], strict=False):
        if whole.verdict == budget.verdict == "fail":
            yield ""
        elif whole.verdict == "fail":
            yield f"{whole.name} fails ({whole.message}), but {budget.name} gives {budget.message}"
