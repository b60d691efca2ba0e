"""The laws for verdicts and phases (docs/reference/conditions.md), as checks of one scenario.

Each check yields a description of every violation.
"""

from __future__ import annotations

import copy
import json
from collections import Counter
from collections.abc import Iterator
from contextlib import chdir, redirect_stderr, redirect_stdout
from io import StringIO
from itertools import groupby, pairwise
from math import inf
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import simswarm
from simswarm.cli.app import run as run_command
from simswarm.report.facts.history import RunHistory
from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.runner.interactive import NotConverged
from simswarm.runner.results.run import Run
from simswarm.swarm.base.time import SECOND, Instant, parse_duration
from simswarm.swarm.base.trace.scenario import EventFired
from simswarm.sweeps.job import run_job
from simswarm.sweeps.notes import list_checks_not_passed
from simswarm.sweeps.sweep import plan
from simswarm.worlds.sim.machine.containers import LOST
from tests.laws.scenarios import Document
from tests.laws.timings import (
    check_budget,
    check_closed_window,
    check_end,
    check_missing_deadline,
    check_shorter_deadline,
    check_unused_label,
)

# ── 1. A longer run agrees ───────────────────────────────────────────────────────────────────


def check_longer_run(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Compare a run with one that lasts five minutes longer."""
    longer = simswarm.run(scenario, until=f"{run.result['simulated_seconds'] + 300:.0f}s")
    return _compare_verdicts(run, longer)


def _compare_verdicts(first: Run, second: Run) -> Iterator[str]:
    """Describe each expectation that passes in one of two runs, and fails in the other."""
    shorter, longer = sorted((first, second), key=lambda run: run.result["simulated_seconds"])
    end = shorter.result["simulated_seconds"]
    # The control plane is correct, so a violation is a false alarm that depends on the length.
    yield from (f"'{rule.name}' is violated" for rule in longer.invariants if rule.violations)
    later = {result.name: result for result in longer.expectations}
    for result in shorter.expectations:
        other = later.get(result.name, result)
        if {result.verdict, other.verdict} != {"pass", "fail"}:
            continue
        if other.at > end and _has_later_cycle(longer, end):
            continue
        yield (
            f"{result.name} after {end} s: {result.verdict} ({result.message}); "
            f"after {longer.result['simulated_seconds']} s: {other.verdict} ({other.message})"
        )


def _has_later_cycle(run: Run, time: float) -> bool:
    """Return True if tasks of one image have ended by themselves both before and after a time."""
    ends = [
        record
        for record in run._records
        if record.kind == "task.state" and record.get("to") in ("failed", "rejected", "complete")
        if record.get("exit_code") != LOST
    ]
    before = {record.get("image") for record in ends if 0 < record.t <= time}
    return any(record.get("image") in before for record in ends if record.t > time)


# ── 2. The table agrees ──────────────────────────────────────────────────────────────────────


def check_table(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Compare each passing count with the history from which the table of services is drawn.

    Likewise, compare a pass without leader changes with the leader that the result names.
    """
    entries = {entry["name"]: entry for entry in scenario["expect"]}
    for result in run.expectations:
        if (result.kind, result.verdict, result.measured) == ("raft", "pass", 0):
            window = entries[result.name]["raft"].get("during", "end")
            if window.endswith("end") and not run.result["raft"]["leader"]:
                yield f"{result.name} passes without a leader change, but no leader is left"
        if result.verdict == "pass" and result.kind in ("converged", "availability"):
            yield from _compare_with_desired(entries[result.name][result.kind], result, run)
        if result.verdict != "pass" or result.kind not in ("running", "spread", "placement"):
            continue
        check = entries[result.name][result.kind]
        first, last = _find_judged_period(check, result.at_ns, run)
        for since, until, by_node in _list_healthy_containers(run, check["service"]):
            if since <= last and first < until and not _holds(check, by_node, run):
                yield f"{result.name} passes, but {dict(by_node)} ran from {since / SECOND} s"
                break


def _compare_with_desired(check: Document, result: ExpectationResult, run: Run) -> Iterator[str]:
    """Describe the shortfalls in the table that contradict a pass of `converged` or `min`."""
    is_converged = result.kind == "converged"
    if is_converged:
        minimum, first, last = "100%", result.at_ns, result.at_ns
    else:
        minimum = check.get("min", 0)
        first, last = _find_judged_period(check, result.at_ns, run)
    for name, series in RunHistory(run._records).services.items():
        if name != check.get("service", name):
            continue
        ends = [*(count.t for count in series.counts[1:]), inf]
        for (since, healthy, desired, _), until in zip(series.counts, ends, strict=True):
            if is_converged and series.mode == "global" and desired == 1:
                continue  # The service may have no eligible node, and then converges without tasks.
            needed = minimum if isinstance(minimum, int) else desired * int(minimum[:-1]) / 100
            if since <= last and first < until and healthy < needed:
                found = f"{healthy} of {desired} from {since / SECOND} s"
                yield f"{result.name} passes, but {name} had {found}"
                break


def _find_judged_period(check: Document, passed_at: Instant, run: Run) -> tuple[Instant, Instant]:
    """Return the first and the last instant about which a pass makes a claim."""
    if "after" in check or check.get("during") == "end":
        return passed_at, passed_at
    event, _, end = check.get("during", "").partition("..")
    first = round(run.result["marks"].get(event, 0) * SECOND)
    _, _, length = end.partition(" + ")
    if event and not end:  # A budget lasts longer, but claims at least the event's `for`.
        (undo_after,) = (item.undo_after for item in run.scenario.events if item.id == event)
        return first, (first + undo_after if undo_after else passed_at) - 1
    return first, (first + parse_duration(length) if length else passed_at) - 1


def _list_healthy_containers(run: Run, service: str) -> Iterator[tuple[float, float, Counter[str]]]:
    """Yield the start and the end of each period, with the healthy containers on each node."""
    history = RunHistory()
    since = -inf
    current = Counter[str]()
    for time, records in groupby(run._records, key=lambda record: record.t_ns):
        for record in records:
            history.on_record(record)
        running = history.running.values()
        found = Counter(
            span.node for span in running if span.service == service and span.is_healthy
        )
        if found != current:
            yield since, time, current
            since = time
            current = found
    yield since, inf, current


def _holds(check: Document, by_node: Counter[str], run: Run) -> bool:
    if "never" in check:
        return by_node.keys().isdisjoint(check["never"])
    if "by" in check:
        return _measure_imbalance(check["by"], by_node, run) <= check.get("max_difference", 1)
    exactly = check.get("exactly")
    low, high = check.get("at_least", exactly or 0), check.get("at_most", exactly or inf)
    return low <= by_node.total() <= high


def _measure_imbalance(by: str, by_node: Counter[str], run: Run) -> int:
    """Return the imbalance between the groups with a node that was always up and active."""
    disturbed = {
        record.get("subject", record.node)
        for record in run._records
        if record.kind == "process.crash" or record.get("to", None) in ("down", "drain")
    }
    machines = run.scenario.cluster.machines
    group_of = {node.name: node.zone if by == "zone" else node.name for node in machines}
    sizes = Counter(group_of[node] for node in by_node.elements())
    counted = [sizes[group] for node, group in group_of.items() if node not in disturbed]
    return max(counted, default=0) - min(counted, default=0)


# ── 3. A neutral edit changes nothing ────────────────────────────────────────────────────────


def check_neutral_edit(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Drop and reorder expectations, add empty sections, and write out defaults."""
    edited = copy.deepcopy(scenario)
    kept = random.sample(edited["expect"], random.choice([10, 5, 2, 1]))
    edited.setdefault("applications", random.choice([{"db": {}}, {"web": {}}, {}]))
    edited.setdefault("traffic", [])
    edited["cluster"] |= {"network": "lan", "strategy": "spread", "node": {"boot": "5s"}}
    edited["stack"]["services"]["db"]["deploy"]["replicas"] = 1
    for entry in edited["expect"]:
        entry.get("spread", {}).setdefault("max_difference", 1)
    rerun = simswarm.run(edited | {"expect": kept})
    if _list_crashes(rerun) != _list_crashes(run):
        # A turn waits for the expectations about it, so other faults have hit the swarm.
        rerun = simswarm.run(edited | {"expect": edited["expect"][::-1]})
    return _compare_verdicts(run, rerun)


def _list_crashes(run: Run) -> list[tuple[Instant, tuple[str, ...]]]:
    """Return the time and the nodes of each crash. Only those of `each(…)` can vary."""
    events = (record for record in run._records if isinstance(record, EventFired))
    return [
        (event.t_ns, event.targets)
        for event in events
        if event.action == "crash" and not event.undone
    ]


# ── 4. The commands agree ────────────────────────────────────────────────────────────────────


def check_commands(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Compare the result of `simswarm.run` with that of another way to run the scenario."""
    command = random.choice([_run_in_sweep, _run_as_cluster, _run_on_command_line])
    expected = _summarize(run.result)
    if (found := command(scenario, run)) != expected:
        yield f"simswarm.run gives {expected}, but {command.__name__} gives {found}"


def _summarize(result: Document) -> tuple[str, list[str]]:
    """Return the verdict of a run, and the names of the checks that haven't passed."""
    return result["verdict"], list_checks_not_passed(result)


def _run_in_sweep(scenario: Document, run: Run) -> tuple[str, list[str]]:
    (job,) = plan(run.scenario, [run.seed]).build_jobs(1)
    (row,) = run_job(job)
    return row["verdict"], row.get("checks_not_passed", [])


def _run_as_cluster(scenario: Document, run: Run) -> tuple[str, list[str]]:
    try:
        cluster = simswarm.Cluster.load(scenario)
    except NotConverged:  # This is how `load` reports that a scenario never began.
        return "fail", ["begin", *(entry["name"] for entry in scenario["expect"])]
    return _summarize(cluster.finish().result)


def _run_on_command_line(scenario: Document, run: Run) -> tuple[str, list[str]]:
    with TemporaryDirectory() as directory, chdir(directory):
        Path("scenario.yaml").write_text(json.dumps(scenario), encoding="utf-8")
        with redirect_stdout(StringIO()) as output, redirect_stderr(StringIO()):
            run_command(["run", "scenario.yaml", "--format", "json"])
    return _summarize(json.loads(output.getvalue()))


# ── The phases add up ────────────────────────────────────────────────────────────────────────


def check_phases(scenario: Document, run: Run, random: Random) -> Iterator[str]:
    """Compare the sum of each result's phases with the time that it measured or waited."""
    for result in run.expectations:
        time = result.measured or result.waited or 0
        total = time if result.kind in ("converged", "update") else 0
        if abs(sum(result.phases.values()) - total) > 1e-6 or 0 in result.phases.values():
            yield f"{result.name} took {total} s, but has the phases {result.phases}"
        seconds = dict.fromkeys(result.phases, 0.0)
        for phase, start, end in result.periods:
            seconds[phase] += end - start
        if any(abs(seconds[phase] - result.phases[phase]) > 1e-6 for phase in seconds):
            yield f"{result.name} has the phases {result.phases}, but the periods {result.periods}"
        for earlier, later in pairwise(result.periods):
            if earlier[2] != later[1] or earlier[0] == later[0]:
                yield f"{result.name} has the period {later} after {earlier}"


LAWS = (
    check_longer_run,
    check_table,
    check_neutral_edit,
    check_commands,
    check_closed_window,
    check_missing_deadline,
    check_end,
    check_shorter_deadline,
    check_unused_label,
    check_budget,
    check_phases,
)
