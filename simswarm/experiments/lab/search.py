"""Tests a user's node with the fault plans of many seeds, and shrinks failing plans.

    seed ──> plan ──> play ──violated──> shrink ──> the smallest plan ──> Report

Invariants:
    I1. A violation is reported only if a second run of its plan shows it, too; otherwise the report
        says that the node is not deterministic.
    I2. A hunt holds only if the node has served clients for every seed, with its faults or without.
    I3. A hunt holds only if every run that it has begun has ended.

Not here: a single run (`run.py`), the text of a report (`report.py`).
"""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cache
from itertools import count

from simswarm.experiments.hunt.raft.plan import Plan
from simswarm.experiments.hunt.raft.run import HELD, Outcome
from simswarm.experiments.hunt.raft.simplifications import plan_shrinker
from simswarm.experiments.hunt.shrinker import BUDGET
from simswarm.experiments.lab.adapter import NO_EXCEPTION
from simswarm.experiments.lab.assumptions import Assumes, Clients, with_defaults
from simswarm.experiments.lab.finding import Finding
from simswarm.experiments.lab.hangs import HANGS
from simswarm.experiments.lab.hosting import Hosted, NodeKind, NotSimulated, defaults_of
from simswarm.experiments.lab.planning import (
    PlanOptions,
    plan_for_seed,
    postponed,
    without_faults,
)
from simswarm.experiments.lab.recorder import MAX_STEPS, record
from simswarm.experiments.lab.report import Report
from simswarm.experiments.lab.run import UNCHECKED, Promises, Subject, subject_of
from simswarm.experiments.lab.tracebacks import kind_of_exception
from simswarm.experiments.lab.watching import ENDLESS
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, parse_duration
from simswarm.swarm.base.values import replace

MAX_DELAY = 3_000_000
"""Milliseconds by which faults can be postponed: those of a plan end within an hour."""
SEEDS = 200
SEARCH_SHARE = 2 / 3
"""The share of the CPU time after which a hunt with findings begins to shrink them."""
OVERTIME_FACTOR, MIN_OVERTIME = 2, 1.0
"""A hunt that would hold lets its last seed end: in twice the time of its slowest, or a second."""
PROGRESS_SECONDS = 5.0
AFTER_POWER_LOSS = ", after a power loss"


class _OutOfTime(Exception):
    """The CPU time for this part of a hunt is over."""


class _Runner:
    """Runs plans until a limit of CPU time, and tells the progress meanwhile."""

    def __init__(self, subject: Subject, progress: Callable[[str], None] | None) -> None:
        self.subject, self._progress = subject, progress
        self.deadline = math.inf
        """A time of `time.process_time`."""
        self.activity = ""
        self._told = time.monotonic()

    def play(self, plan: Plan) -> Outcome:
        self.meanwhile()
        return self.subject.play(plan, self.meanwhile)

    def meanwhile(self) -> None:
        if time.process_time() > self.deadline:
            raise _OutOfTime
        if self._progress and time.monotonic() > self._told + PROGRESS_SECONDS:
            self._told = time.monotonic()
            self._progress(f"{self.subject.name}: {self.activity}")


def _to_stderr(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def hunt(
    node: NodeKind,
    *,
    members: int | Sequence[int] = 3,
    seeds: int | Iterable[int] | None = None,
    profile: str = "swarm",
    max_election_timeout: int | str | None = None,
    assumes: Assumes | None = None,
    clients: Clients | None = None,
    stable_leader: bool = False,
    promises: Promises = "all",
    ignore: str | Collection[str] = (),
    keep_going: bool = False,
    cpu: float | str | None = None,
    budget: int = BUDGET,
    step_budget: int | None = None,
    progress: Callable[[str], None] | None = _to_stderr,
) -> Report:
    """Search for runs in which a user's node violates an invariant.

    Args:
        node: A node's class, a subclass of `Process`, or the result of `program` or `maelstrom`.
        members: Number of members, or several: `range(1, 6)`. A failing plan shrinks only to these.
        seeds: Number of seeds, or the seeds themselves; by default 200, or no limit with `cpu`.
        profile: The main kind of faults: `swarm` (all), `process`, `network`, `disk`, `clock`,
            `churn`, `calm` (none). Each may still stop members, unless `assumes` rules out crashes.
        max_election_timeout: The node's longest election timeout, in milliseconds or as `"1.4s"`;
            by default 400. Time limits and the clients' pace are proportional to it.
        assumes: The faults that the node has to survive.
        clients: The commands that it supports, and their number.
        stable_leader: True if a leader must also stay while isolated members keep campaigning.
        promises: `safety` doesn't require that the group recovers from its faults.
        ignore: Invariants that aren't checked, so that they don't hide others.
        keep_going: Go on after a violation, and return a finding for each kind.
        cpu: This process's CPU time for searching and shrinking, in seconds or as `"2m"`. The
            last run may exceed it a little; if it still doesn't end, the hunt doesn't hold.
        budget: Maximum number of runs for shrinking a failing plan.
        step_budget: Shrink with fewer runs if they would take more steps than this, supposing
            that each is as long as the failing one.
        progress: Gets a line every five seconds; by default it goes to stderr.

    Raises:
        InvalidSpec: an argument is wrong, or a program uses something that isn't simulated
            before anything was found.
    """
    sizes = [members] if isinstance(members, int) else list(members)
    if not sizes or min(sizes) < 1:
        raise InvalidSpec(f"lab: a group has at least one member, found members={members!r}")
    options = _options(node, max_election_timeout, assumes, clients)
    options = options._replace(members=max(sizes), profile=profile, stable_leader=stable_leader)
    runner = _Runner(subject_of(node, promises, ignore), progress)
    seconds = math.inf if cpu is None else _duration("cpu", cpu, SECOND) / SECOND
    end = time.process_time() + seconds
    if seeds is None:
        seeds = SEEDS if cpu is None else count()
    chosen = range(seeds) if isinstance(seeds, int) else seeds
    report = Report(runner.subject, options)
    try:
        with _keeping_findings(report):
            _search(runner, report, chosen, sizes, seconds, keep_going=keep_going)
        _shrink_findings(runner, report, sizes, end, budget, step_budget)
    except KeyboardInterrupt as interrupt:
        for finding in report.findings:
            interrupt.add_note(f"found so far, at seed {finding.seed}: {finding.kind}")
        raise
    if not report.runs and not report.is_out_of_time:
        raise InvalidSpec(f"lab: a hunt needs at least one seed, found seeds={seeds!r}")
    return report


def _shrink_findings(
    runner: _Runner,
    report: Report,
    sizes: Sequence[int],
    end: float,
    budget: int,
    step_budget: int | None,
) -> None:
    """Shrink each finding in an equal share of the CPU time until `end`."""
    for number, finding in enumerate(report.findings):
        now = time.process_time()
        runner.deadline = now + (end - now) / (len(report.findings) - number)
        runs = budget if step_budget is None else step_budget // max(finding.outcome.steps, 1)
        with _keeping_findings(report):
            _shrink(runner, finding, min(budget, runs), sizes, report.options.assumes)


@contextmanager
def _keeping_findings(report: Report) -> Iterator[None]:
    """Put a `NotSimulated` into the report if raising it would lose findings."""
    try:
        yield
    except NotSimulated as refusal:
        if not report.findings:
            raise
        report.not_simulated = refusal.message.removeprefix("lab: ")


def _options(
    node: NodeKind, timeout: int | str | None, assumes: Assumes | None, clients: Clients | None
) -> PlanOptions:
    """Return a user's settings, with the defaults of this kind of node."""
    defaults = defaults_of(node)
    timeout = defaults.max_election_timeout if timeout is None else timeout
    return PlanOptions(
        max_election_timeout=_duration("max_election_timeout", timeout, MILLISECOND) // MILLISECOND,
        assumes=with_defaults(assumes, defaults.assumes),
        clients=with_defaults(clients, defaults.clients),
    )


def _duration(name: str, value: float | str, unit: Duration) -> Duration:
    """Return a duration that is a text with its unit, or a number of `unit`."""
    with suppress(ValueError, TypeError, OverflowError):
        duration = parse_duration(value) if isinstance(value, str) else round(value * unit)
        if duration > 0:
            return duration
    raise InvalidSpec(f"lab: {name} is a duration such as '1500ms' or '2m', not {value!r}")


def _search(
    runner: _Runner,
    report: Report,
    seeds: Iterable[int],
    sizes: Sequence[int],
    seconds: float,
    *,
    keep_going: bool,
) -> None:
    """Add the runs of these seeds to a report, and the shortest failing run of each kind."""
    began, slowest = time.process_time(), 0.0
    found: dict[str, Finding] = {}
    try:
        for seed in seeds:
            runner.deadline = began + seconds * (SEARCH_SHARE if found else 1)
            if (start := time.process_time()) > runner.deadline:
                report.is_out_of_time = True
                return
            if report.held:
                runner.deadline += max(MIN_OVERTIME, OVERTIME_FACTOR * slowest)
            counts = "; ".join(f"{one.count} × {kind}" for kind, one in found.items())
            runner.activity = f"run {report.runs + 1}; {counts or 'nothing found so far'}"
            options = report.options._replace(members=Entropy(seed, "/size").choice(sizes))
            plan, outcome = _play_while_serving(runner, plan_for_seed(seed, options))
            report.add(outcome)
            slowest = max(slowest, time.process_time() - start)
            if not outcome.violated:
                continue
            new = _classify(runner, plan, outcome)
            new.seed, new.run = seed, report.runs
            if old := found.get(new.kind):
                new = min(old, new, key=lambda one: one.outcome.steps)
                new.count = old.count + 1
            found[new.kind] = new
            report.findings = list(found.values())
            if not keep_going:
                return
    except _OutOfTime:
        report.is_out_of_time, report.unfinished_seed = True, seed


def _kind(outcome: Outcome) -> str:
    if outcome.invariant == NO_EXCEPTION:
        return f"{NO_EXCEPTION}: {kind_of_exception(outcome.message.partition(': ')[2])}"
    return outcome.invariant


def _classify(runner: _Runner, plan: Plan, outcome: Outcome) -> Finding:
    """Return the finding of a failing run.

    A program that never syncs fails after most power losses, which would hide its other bugs. So
    its plan is tried with kills in their place. If that run fails in any way, it counts instead;
    otherwise the failure is of another kind. Kills also change the timing, so this proves no cause.
    """
    subject = runner.subject
    unclassified = Finding(subject, _kind(outcome), plan, plan, outcome)
    kills = Assumes(crash="kill").restrict(plan)
    if (
        not isinstance(subject.node, Hosted)
        or kills == plan
        or outcome.invariant in (HANGS, ENDLESS)
    ):
        return unclassified
    try:
        killed = runner.play(kills)
    except (_OutOfTime, NotSimulated):
        return unclassified
    if killed.violated:
        return Finding(subject, _kind(killed), kills, kills, killed)
    return Finding(subject, _kind(outcome) + AFTER_POWER_LOSS, plan, plan, outcome)


def _play_while_serving(runner: _Runner, plan: Plan) -> tuple[Plan, Outcome]:
    """Run a plan so that its faults meet a node that serves; return the run that counts.

    A node that acknowledges nothing has nothing to lose. If it has served too little, it must serve
    without faults, and then the faults are repeated from the time at which it has done so.
    """
    outcome = runner.play(plan)
    has_written = outcome.counters["writes before the recovery"] > 0
    has_recovered = outcome.verdict == HELD and not outcome.counters["stalled runs"]
    has_shared_state = outcome.verdict == UNCHECKED and outcome.message
    if outcome.violated or has_shared_state or (has_written and has_recovered):
        return plan, outcome
    calm = without_faults(plan)
    serving = runner.play(calm)
    if serving.violated:
        return calm, serving
    if has_written and outcome.verdict == HELD:
        return plan, outcome
    later = postponed(plan, min(serving.at // MILLISECOND, MAX_DELAY))
    return later, runner.play(later)


def shrink(
    node: NodeKind,
    plan: Plan,
    outcome: Outcome,
    *,
    budget: int = BUDGET,
    promises: Promises = "all",
    sizes: Sequence[int] = (),
    assumes: Assumes | None = None,
    ignore: str | Collection[str] = (),
) -> Finding:
    """Remove from a plan everything that its violation doesn't need.

    The group keeps its size, unless `sizes` allows smaller ones.

    Raises:
        InvalidSpec: nothing was violated.
    """
    if not outcome.violated:
        raise InvalidSpec("lab: this plan violated nothing, so it can't be shrunk")
    subject = subject_of(node, promises, ignore)
    finding = Finding(subject, _kind(outcome), plan, plan, outcome)
    assumes = with_defaults(assumes, defaults_of(node).assumes)
    _shrink(_Runner(subject, _to_stderr), finding, budget, sizes, assumes)
    return finding


def _shrink(
    runner: _Runner, finding: Finding, budget: int, sizes: Sequence[int], assumes: Assumes
) -> None:
    """Replace a finding's plan by the smallest one, and record its steps."""
    subject, plan, outcome = finding.subject, finding.plan, finding.outcome
    runner.activity = f"shrinking: {finding.kind}"

    def suited(smaller: Plan) -> Plan:
        """Undo simplifications that suit only a node with the default settings."""
        return replace(
            assumes.restrict(smaller),
            tick=plan.tick,
            election_ticks=plan.election_ticks,
            think=max(smaller.think, min(plan.think, plan.tick)),
            ops=plan.ops,
            retry=plan.retry,
        )

    @cache
    def play(smaller: Plan) -> Outcome:
        result = runner.play(smaller)
        return result if _kind(result) == _kind(outcome) else Outcome(HELD)

    if outcome.invariant == HANGS:  # every further run would take as long
        return
    if outcome.invariant == ENDLESS:
        shorter = replace(plan, max_steps=min(outcome.steps, MAX_STEPS))
        finding.transcript = record(subject, shorter)[1]
        return
    shrinker = plan_shrinker(
        plan,
        outcome,
        budget=budget,
        play=lambda one: play(suited(one)),
        sizes=(plan.members, *sizes),
    )
    with suppress(_OutOfTime):
        again = runner.play(plan)
        if (again.digest, again.invariant) != (outcome.digest, outcome.invariant):
            finding.is_deterministic = False
            return
        calm = Plan(seed=plan.seed, members=plan.members)
        if outcome.at:
            shrinker.shrink()
            finding.necessary = () if shrinker.is_over else shrinker.necessary()
        elif play(suited(calm)).violated:  # it fails while booting, which rarely needs a fault
            shrinker.best = calm
    small = plan if shrinker.best == plan else suited(shrinker.best)
    runner.deadline, runner.activity = math.inf, f"recording: {finding.kind}"
    last, transcript = record(subject, small, runner.meanwhile)
    finding.is_deterministic = last.invariant == outcome.invariant
    if finding.is_deterministic:
        finding.plan, finding.outcome, finding.transcript = small, last, transcript
