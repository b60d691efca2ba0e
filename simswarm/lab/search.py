"""Tests a user's node with the fault plans of many seeds, and shrinks failing plans.

    seed ──> plan ──> play ──violated──> shrink ──> the smallest plan ──> Report

Invariants:
    I1. A violation is reported only if a second run of its plan shows it, too; otherwise the report
        says that the node is not deterministic, or that the time ran out.
    I2. A hunt holds only if the node has served clients for every seed, with its faults or without.
    I3. A hunt holds only if every run that it has begun has ended.

Not here: a single run (`run.py`), the text of a report (`report.py`).
"""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence, Sized
from contextlib import contextmanager, suppress
from functools import cache
from itertools import count

from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.run import HELD, Outcome
from simswarm.hunt.raft.simplifications import plan_shrinker
from simswarm.hunt.shrinker import BUDGET
from simswarm.lab.adapter import NO_EXCEPTION
from simswarm.lab.assumptions import Assumes, Clients, with_defaults
from simswarm.lab.finding import Finding
from simswarm.lab.hangs import HANGS
from simswarm.lab.hashseed import STARTUP_SECONDS
from simswarm.lab.hosting import Hosted, NodeKind, NotSimulated, defaults_of
from simswarm.lab.planning import (
    PlanOptions,
    plan_for_seed,
    postponed,
    without_faults,
)
from simswarm.lab.recorder import MAX_STEPS, record
from simswarm.lab.report import Report
from simswarm.lab.run import UNCHECKED, Promises, Subject, subject_of
from simswarm.lab.tracebacks import kind_of_exception
from simswarm.lab.watching import ENDLESS
from simswarm.report.viewer.narrative import Transcript
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, parse_duration
from simswarm.swarm.base.values import replace

MAX_DELAY = 3_000_000
"""Milliseconds by which faults can be postponed: those of a plan end within an hour."""
SEEDS = 200
SEARCH_SHARE = 1 / 2
"""The share of the CPU time after which a hunt shrinks its findings, or retries its slow seeds."""
SEED_SHARE, MIN_SEED_SECONDS = 1 / 10, 1.0
"""A seed is interrupted after this share of the CPU time, so that other seeds get their turn."""
RECORDING_FACTOR = 2
"""The estimated cost of a recorded run, relative to a plain run."""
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
        self._seconds, self._steps = 0.0, 0

    def play(self, plan: Plan) -> Outcome:
        self.meanwhile()
        began = time.process_time()
        outcome = self.subject.play(plan, self.meanwhile)
        self._seconds += time.process_time() - began
        self._steps += outcome.steps
        return outcome

    def estimate_seconds(self, outcome: Outcome) -> float:
        """Return the CPU time that repeating a run will probably take."""
        return outcome.steps * self._seconds / max(self._steps, 1)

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
        cpu: CPU time for searching, shrinking, recording and pinning hash seeds, in seconds or
            as `"2m"`. The last run may exceed it a little. A slow seed is interrupted and retried
            later; if it still doesn't end, the hunt doesn't hold.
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
            _Search(runner, report, sizes, seconds, keep_going).run(chosen)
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
    # Short runs come first, and leave their unused time to the long ones.
    findings = sorted(report.findings, key=lambda finding: finding.outcome.steps)
    for number, finding in enumerate(findings):
        now = time.process_time()
        runner.deadline = min(end, now + (end - now) / (len(findings) - number))
        runs = budget if step_budget is None else step_budget // max(finding.outcome.steps, 1)
        with _keeping_findings(report):
            _shrink(runner, finding, min(budget, runs), sizes, report.options.assumes)
    for finding in findings:
        spare = (end - time.process_time()) / len(findings)
        finding.hash_seed_runs = spare / (
            STARTUP_SECONDS + runner.estimate_seconds(finding.outcome)
        )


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


class _Search:
    """Adds the runs of seeds to a report, and the shortest failing run of each kind."""

    def __init__(
        self,
        runner: _Runner,
        report: Report,
        sizes: Sequence[int],
        seconds: float,
        keep_going: bool,
    ) -> None:
        self._runner, self._report, self._sizes = runner, report, sizes
        self._seconds, self._keep_going = seconds, keep_going
        self._halfway = time.process_time() + seconds * SEARCH_SHARE
        self._end = time.process_time() + seconds
        self._slowest = 0.0
        self._found: dict[str, Finding] = {}

    def run(self, seeds: Iterable[int]) -> None:
        """Play seeds until there are none left, the time is over, or a finding ends the search."""
        report = self._report
        equal_share = 1 / len(seeds) if isinstance(seeds, Sized) and seeds else 0
        limit = max(MIN_SEED_SECONDS, self._seconds * max(SEED_SHARE, equal_share))
        for seed in seeds:
            if time.process_time() > self._halfway:
                self._retry_unfinished()
                limit = math.inf  # An interrupted seed would now be retried at once.
            if self._is_done() or not self._check_time():
                return
            self._play(seed, max(limit, OVERTIME_FACTOR * self._slowest))
            if self._is_done():
                return
            if not report.runs:
                limit *= 2  # Perhaps every run of this node is slow.
        self._retry_unfinished()

    def _is_done(self) -> bool:
        return bool(self._found) and not self._keep_going

    @property
    def _deadline(self) -> float:
        return self._halfway if self._found else self._end

    def _check_time(self) -> bool:
        """Return True if there is time left; otherwise note the opposite in the report."""
        self._report.is_out_of_time = time.process_time() > self._deadline
        return not self._report.is_out_of_time

    def _retry_unfinished(self) -> None:
        unfinished = self._report.unfinished_seeds
        while unfinished and not self._is_done() and self._check_time():
            self._play(unfinished.pop(0), math.inf)

    def _play(self, seed: int, limit: float) -> None:
        runner, report, found = self._runner, self._report, self._found
        start = time.process_time()
        overtime = max(MIN_OVERTIME, OVERTIME_FACTOR * self._slowest) if report.held else 0
        runner.deadline = min(start + limit, self._deadline + overtime)
        counts = "; ".join(f"{finding.count} × {kind}" for kind, finding in found.items())
        runner.activity = f"run {report.runs + 1}; {counts or 'nothing found so far'}"
        options = report.options._replace(members=Entropy(seed, "/size").choice(self._sizes))
        try:
            plan, outcome = _play_while_serving(runner, plan_for_seed(seed, options))
        except _OutOfTime:
            report.unfinished_seeds.append(seed)
            return
        report.add(outcome)
        self._slowest = max(self._slowest, time.process_time() - start)
        if not outcome.violated:
            return
        runner.deadline = min(time.process_time() + limit, self._deadline + overtime)
        new = _classify(runner, plan, outcome)
        new.seed, new.run = seed, report.runs
        if old := found.get(new.kind):
            new = min(old, new, key=lambda finding: finding.outcome.steps)
            new.count = old.count + 1
        found[new.kind] = new
        report.findings = list(found.values())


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
    plan, outcome, deadline = finding.plan, finding.outcome, runner.deadline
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

    if outcome.invariant in (HANGS, ENDLESS):
        finding.why_not_minimal = "every further run would take as long"
        if outcome.invariant == ENDLESS:
            _record(
                runner, finding, replace(plan, max_steps=min(outcome.steps, MAX_STEPS)), deadline
            )
        return
    shrinker = plan_shrinker(
        plan,
        outcome,
        budget=budget,
        play=lambda one: play(suited(one)),
        sizes=(plan.members, *sizes),
    )
    runner.deadline -= RECORDING_FACTOR * runner.estimate_seconds(outcome)
    try:
        again = runner.play(plan)
        if (again.digest, again.invariant) != (outcome.digest, outcome.invariant):
            finding.is_deterministic = False
            return
        calm = Plan(seed=plan.seed, members=plan.members)
        if outcome.at:
            shrinker.shrink()
            if shrinker.is_over:
                finding.why_not_minimal = f"the budget of {budget} runs was used up"
            else:
                finding.necessary = shrinker.necessary()
        elif play(suited(calm)).violated:  # it fails while booting, which rarely needs a fault
            shrinker.best, shrinker.result = calm, play(suited(calm))
    except _OutOfTime:
        finding.why_not_minimal = "the CPU time ran out"
    small = plan if shrinker.best == plan else suited(shrinker.best)
    last = _record(runner, finding, small, deadline) or shrinker.result
    finding.is_deterministic = last.invariant == outcome.invariant
    if finding.is_deterministic:
        finding.plan, finding.outcome = small, last
    else:
        finding.transcript = Transcript()


def _record(runner: _Runner, finding: Finding, plan: Plan, deadline: float) -> Outcome | None:
    """Record a plan's steps in a finding, and return the outcome; None if the time runs out."""
    runner.deadline, runner.activity = deadline + MIN_OVERTIME, f"recording: {finding.kind}"
    try:
        outcome, finding.transcript = record(finding.subject, plan, runner.meanwhile)
    except _OutOfTime:
        finding.is_recording_cut_off = True
        return None
    return outcome
