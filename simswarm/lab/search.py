"""Fuzzes a user's node with randomly generated fault plans, and shrinks the plans that fail.

    seed ──> plan ──> run ──violated──> shrink ──> the smallest plan ──> Report

Invariants:
    I1. A violation is reported only if a second run of its plan shows it, too; otherwise the report
        says that the node is not deterministic, or that the time ran out.
    I2. A hunt passes only if the node has served clients for every seed, with or without faults.
    I3. A hunt passes only if every run that it has begun has ended.

A single run is implemented in `run.py`, and the report is formatted in `report.py`.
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
from simswarm.hunt.raft.run import PASSED, UNCHECKED, Outcome
from simswarm.hunt.raft.simplifications import build_plan_shrinker
from simswarm.hunt.shrinker import BUDGET
from simswarm.lab.arguments import LabError, parse_cluster_sizes, require_type
from simswarm.lab.assumptions import Assumes, Clients, with_defaults
from simswarm.lab.finding import OUT_OF_TIME, Finding
from simswarm.lab.hangs import HANGS
from simswarm.lab.hashseed import STARTUP_SECONDS
from simswarm.lab.hosting import HostedProgram, NodeKind, NotSimulated, get_defaults
from simswarm.lab.planning import (
    PlanOptions,
    generate_plan_for_seed,
    postpone_faults,
    remove_faults,
)
from simswarm.lab.recorder import MAX_STEPS, record
from simswarm.lab.report import Report
from simswarm.lab.run import NodeUnderTest, Promises, build_node_under_test, require_plan
from simswarm.lab.view_checks import ENDLESS
from simswarm.report.viewer.narrative import Transcript
from simswarm.scenario.grammar.quantities import parse_seed_range
from simswarm.swarm.base.entropy import Entropy, parse_seed
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, parse_duration
from simswarm.swarm.base.values import replace

MAX_DELAY = 3_000_000
"""The maximum postponement of faults, in milliseconds. A plan's faults must end within an hour."""
SEEDS = 200
SEARCH_SHARE = 1 / 2
"""The share of the CPU time after which a hunt shrinks its findings, or retries its slow seeds."""
# A seed is interrupted after this share of the CPU time, so that it doesn't starve other seeds.
SEED_SHARE = 1 / 10
MIN_SEED_SECONDS = 1.0
RECORDING_FACTOR = 2
"""The estimated cost of a recorded run, relative to a plain run."""
# A passing hunt may exceed its CPU limit to finish the last seed: by twice the duration of the
# slowest seed, and at least a second.
OVERTIME_FACTOR = 2
MIN_OVERTIME = 1.0
PROGRESS_SECONDS = 5.0
AFTER_POWER_LOSS = ", after a power loss"


class _OutOfTime(Exception):
    """The CPU time budget for the current phase of a hunt is exhausted."""


class _PlanRunner:
    """Runs plans until a CPU time deadline, and reports progress periodically."""

    def __init__(self, subject: NodeUnderTest, progress: Callable[[str], None] | None) -> None:
        self.subject = subject
        self._progress = progress
        self.deadline = math.inf
        """The deadline, as a value of `time.process_time`."""
        self.activity = ""
        self._last_report_time = time.monotonic()
        self._seconds = 0.0
        self._steps = 0

    def run(self, plan: Plan) -> Outcome:
        self.periodic_callback()
        began = time.process_time()
        outcome = self.subject.run(plan, self.periodic_callback)
        self._seconds += time.process_time() - began
        self._steps += outcome.steps
        return outcome

    def estimate_seconds(self, outcome: Outcome) -> float:
        """Return the CPU time that repeating a run will probably take."""
        return outcome.steps * self._seconds / max(self._steps, 1)

    def periodic_callback(self) -> None:
        if time.process_time() > self.deadline:
            raise _OutOfTime
        if self._progress and time.monotonic() > self._last_report_time + PROGRESS_SECONDS:
            self._last_report_time = time.monotonic()
            self._progress(f"{self.subject.name}: {self.activity}")


def _print_to_stderr(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def hunt(
    node: NodeKind,
    *,
    members: int | Sequence[int] = 3,
    seeds: int | str | Iterable[int] | None = None,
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
    progress: Callable[[str], None] | None = _print_to_stderr,
) -> Report:
    """Fuzz a node implementation with random faults, and shrink the plans that fail.

    Args:
        node: A node class, a subclass of `Process`, or the result of `program` or `maelstrom`.
        members: The cluster size, or several sizes such as `range(1, 6)`.
        seeds: The number of seeds, counted from 0; the seeds themselves; or a string as for
            `--seeds`. Default: 200, or unlimited with `cpu`.
        profile: The main kind of faults: `swarm` (all), `process`, `network`, `disk`, `clock`,
            `churn` or `no-faults` (none). Members may still crash, unless `assumes` forbids it.
        max_election_timeout: The node's longest election timeout, in milliseconds or as `"1.4s"`.
            Default: 400, or 4000 for `maelstrom`. Deadlines and request rates scale with it.
        assumes: The fault model: the faults that the node must tolerate.
        clients: The workload: the operations that the node supports, and their number.
        stable_leader: If True, isolated members that start elections must not depose the leader,
            and a leader that can send but not receive must be replaced. Raft needs both PreVote
            and CheckQuorum for that.
        promises: `all`, or `safety` if the cluster needn't recover from faults.
        ignore: The names of invariants that should not be checked.
        keep_going: If True, continue after a violation, and return one finding per kind.
        cpu: The approximate CPU time limit of the whole hunt, in seconds or as `"2m"`. A slow seed
            is interrupted and retried later; if it never finishes, the hunt doesn't pass.
        budget: The maximum number of runs for shrinking a failing plan.
        step_budget: An estimated limit on the total steps of those runs, or None for no limit.
        progress: A callback for a status line every five seconds, or None. Default: print to
            stderr.

    Returns:
        The report. `report.held` is True if the hunt passed.

    Raises:
        InvalidSpec: An argument is invalid.
        NotSimulated: A program used an unsupported feature before any violation was found.

    Example:
        >>> from simswarm import lab
        >>> lab.hunt(lab.adapt_raft(lab.VERSIONS["ada-corrected"]), seeds=2).held
        True
    """
    sizes = parse_cluster_sizes("members", members)
    if not sizes:
        raise LabError(f"a cluster needs at least one member, found members={members!r}")
    _check_hunt_controls(budget, step_budget, progress)
    options = _build_plan_options(node, max_election_timeout, assumes, clients)
    options = options._replace(members=max(sizes), profile=profile, stable_leader=stable_leader)
    runner = _PlanRunner(build_node_under_test(node, promises, ignore), progress)
    seconds = math.inf if cpu is None else _parse_duration_argument("cpu", cpu, SECOND) / SECOND
    end = time.process_time() + seconds
    if seeds is None:
        seeds = SEEDS if cpu is None else count()
    chosen = _parse_seeds(seeds)
    report = Report(runner.subject, options)
    try:
        with _keep_findings_if_not_simulated(report):
            _SeedSearch(runner, report, sizes, seconds, keep_going).run(chosen)
        _shrink_findings(runner, report, sizes, end, budget, step_budget)
    except KeyboardInterrupt as interrupt:
        for finding in report.findings:
            interrupt.add_note(f"seed {finding.seed} has already failed with: {finding.kind}")
        raise
    if not report.runs and not report.is_out_of_time:
        raise LabError(f"a hunt needs at least one seed, found seeds={seeds!r}")
    return report


def _check_hunt_controls(budget: object, step_budget: object, progress: object) -> None:
    """Check the arguments that a hunt would otherwise first use long after it has started."""
    require_type("budget", budget, int, "a number of runs")
    require_type("step_budget", step_budget, int | None, "a number of steps, or None")
    if progress is not None and not callable(progress):
        raise LabError(f"progress must be a function or None, not {progress!r:.200}")


def _shrink_findings(
    runner: _PlanRunner,
    report: Report,
    cluster_sizes: Sequence[int],
    cpu_deadline: float,
    budget: int,
    step_budget: int | None,
) -> None:
    """Shrink each failing plan, dividing the CPU time left before `cpu_deadline` equally."""
    # Short runs come first, and leave their unused time to the long ones.
    findings = sorted(report.findings, key=lambda finding: finding.outcome.steps)
    for number, finding in enumerate(findings):
        now = time.process_time()
        runner.deadline = min(cpu_deadline, now + (cpu_deadline - now) / (len(findings) - number))
        runs = budget if step_budget is None else step_budget // max(finding.outcome.steps, 1)
        with _keep_findings_if_not_simulated(report):
            _shrink_finding(
                runner, finding, min(budget, runs), cluster_sizes, report.options.assumes
            )
    for finding in findings:
        spare = (cpu_deadline - time.process_time()) / len(findings)
        finding.hash_seed_runs = spare / (
            STARTUP_SECONDS + runner.estimate_seconds(finding.outcome)
        )


@contextmanager
def _keep_findings_if_not_simulated(report: Report) -> Iterator[None]:
    """Record a `NotSimulated` error in the report, if raising it would discard findings."""
    try:
        yield
    except NotSimulated as refusal:
        if not report.findings:
            raise
        report.not_simulated = refusal.message


def _parse_seeds(seeds: object) -> Iterable[int]:
    """Return the seeds of a hunt. An iterator may be endless, so it is checked as it is read."""
    if isinstance(seeds, int):
        return range(seeds)
    if isinstance(seeds, str):
        try:
            return parse_seed_range(seeds, start=0, is_limited=False)
        except ValueError as error:
            raise LabError(f"seeds={seeds!r}: {error}") from None
    if not isinstance(seeds, Iterable):
        return range(parse_seed(seeds, "seeds"))
    if isinstance(seeds, range):
        for seed in (*seeds[:1], *seeds[-1:]):
            parse_seed(seed, "seeds")
        return seeds
    checked = (parse_seed(seed, "seeds") for seed in seeds)
    return list(checked) if isinstance(seeds, Sized) else checked


def _build_plan_options(
    node: NodeKind, timeout: int | str | None, assumes: Assumes | None, clients: Clients | None
) -> PlanOptions:
    """Build the fault plan options from the user's settings and the node type's defaults."""
    defaults = get_defaults(node)
    timeout = defaults.max_election_timeout if timeout is None else timeout
    return PlanOptions(
        max_election_timeout=_parse_duration_argument("max_election_timeout", timeout, MILLISECOND)
        // MILLISECOND,
        assumes=with_defaults(assumes, defaults.assumes),
        clients=with_defaults(clients, defaults.clients),
    )


def _parse_duration_argument(name: str, value: float | str, unit: Duration) -> Duration:
    """Parse a duration given as a string with a unit, or as a number in multiples of `unit`."""
    with suppress(ValueError, TypeError, OverflowError):
        duration = parse_duration(value) if isinstance(value, str) else round(value * unit)
        if duration > 0:
            return duration
    rule = f"must be a duration such as '1500ms' or '2m', not {value!r}"
    raise LabError(f"{name} {rule}", for_command_line=f"--{name.replace('_', '-')} {rule}")


class _SeedSearch:
    """The search phase of a hunt: runs seeds, and keeps the shortest failing run of each kind."""

    def __init__(
        self,
        runner: _PlanRunner,
        report: Report,
        sizes: Sequence[int],
        seconds: float,
        keep_going: bool,
    ) -> None:
        self._runner = runner
        self._report = report
        self._sizes = sizes
        self._seconds = seconds
        self._keep_going = keep_going
        self._halfway = time.process_time() + seconds * SEARCH_SHARE
        self._end = time.process_time() + seconds
        self._slowest = 0.0
        self._findings: dict[str, Finding] = {}

    def run(self, seeds: Iterable[int]) -> None:
        """Test each seed in turn; stop early on timeout or if a failure ends the search."""
        report = self._report
        equal_share = 1 / len(seeds) if isinstance(seeds, Sized) and seeds else 0
        limit = max(MIN_SEED_SECONDS, self._seconds * max(SEED_SHARE, equal_share))
        for seed in seeds:
            if time.process_time() > self._halfway:
                self._retry_unfinished_seeds()
                limit = math.inf  # An interrupted seed would now be retried at once.
            if self._should_stop_searching() or not self._check_cpu_time_left():
                return
            self._run_seed(seed, max(limit, OVERTIME_FACTOR * self._slowest))
            if self._should_stop_searching():
                return
            if not report.runs:
                limit *= 2  # Perhaps every run of this node is slow.
        self._retry_unfinished_seeds()

    def _should_stop_searching(self) -> bool:
        return bool(self._findings) and not self._keep_going

    @property
    def _compute_deadline(self) -> float:
        return self._halfway if self._findings else self._end

    def _check_cpu_time_left(self) -> bool:
        """Return True if there is CPU time left, and update `Report.is_out_of_time`."""
        self._report.is_out_of_time = time.process_time() > self._compute_deadline
        return not self._report.is_out_of_time

    def _retry_unfinished_seeds(self) -> None:
        unfinished = self._report.unfinished_seeds
        while unfinished and not self._should_stop_searching() and self._check_cpu_time_left():
            self._run_seed(unfinished.pop(0), math.inf)

    def _run_seed(self, seed: int, limit: float) -> None:
        runner = self._runner
        report = self._report
        findings = self._findings
        start = time.process_time()
        overtime = max(MIN_OVERTIME, OVERTIME_FACTOR * self._slowest) if report.held else 0
        runner.deadline = min(start + limit, self._compute_deadline + overtime)
        counts = "; ".join(f"{finding.count} × {kind}" for kind, finding in findings.items())
        runner.activity = f"run {report.runs + 1}; {counts or 'nothing found so far'}"
        options = report.options._replace(members=Entropy(seed, "/size").choice(self._sizes))
        try:
            plan, outcome = _run_with_availability_check(
                runner, generate_plan_for_seed(seed, options)
            )
        except _OutOfTime:
            report.unfinished_seeds.append(seed)
            return
        report.add(outcome)
        self._slowest = max(self._slowest, time.process_time() - start)
        if not outcome.violated:
            return
        runner.deadline = min(time.process_time() + limit, self._compute_deadline + overtime)
        new = _classify_failure(runner, plan, outcome)
        new.seed = seed
        new.run = report.runs
        if old := findings.get(new.kind):
            new = min(old, new, key=lambda finding: finding.outcome.steps)
            new.count = old.count + 1
        findings[new.kind] = new
        report.findings = list(findings.values())


def _get_failure_kind(outcome: Outcome) -> str:
    return f"{outcome.invariant}: {outcome.cause}" if outcome.cause else outcome.invariant


def _classify_failure(runner: _PlanRunner, plan: Plan, outcome: Outcome) -> Finding:
    """Classify the failure of a test run, and return it as a `Finding`.

    A program that never syncs fails after most power losses, which would hide its other bugs. So
    its plan is tried with kills in their place. If that run fails in any way, it counts instead;
    otherwise the failure is of another kind. Kills also change the timing, so this proves no cause.
    """
    subject = runner.subject
    unclassified = Finding(subject, _get_failure_kind(outcome), plan, plan, outcome)
    kills = Assumes(crash="kill").restrict(plan)
    if (
        not isinstance(subject.node, HostedProgram)
        or kills == plan
        or outcome.invariant in (HANGS, ENDLESS)
    ):
        return unclassified
    try:
        killed = runner.run(kills)
    except (_OutOfTime, NotSimulated):
        return unclassified
    if killed.violated:
        return Finding(subject, _get_failure_kind(killed), kills, kills, killed)
    return Finding(subject, _get_failure_kind(outcome) + AFTER_POWER_LOSS, plan, plan, outcome)


def _run_with_availability_check(runner: _PlanRunner, plan: Plan) -> tuple[Plan, Outcome]:
    """Run a plan, making sure that its faults hit a working cluster; return the plan and outcome.

    A node that acknowledges no writes can't lose any, and would pass trivially. So if the cluster
    acknowledged no write or didn't recover, it must first serve clients in a fault-free run. If
    needed, the faults are then repeated, postponed by the duration of that run.
    """
    outcome = runner.run(plan)
    has_written = outcome.counters["writes before the recovery"] > 0
    has_recovered = outcome.verdict == PASSED and not outcome.counters["stalled runs"]
    has_shared_state = outcome.verdict == UNCHECKED and outcome.message
    if outcome.violated or has_shared_state or (has_written and has_recovered):
        return plan, outcome
    fault_free = remove_faults(plan)
    serving = runner.run(fault_free)
    if serving.violated:
        return fault_free, serving
    if has_written and outcome.verdict == PASSED:
        return plan, outcome
    later = postpone_faults(plan, min(serving.at_ns // MILLISECOND, MAX_DELAY))
    return later, runner.run(later)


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
    """Reduce a failing plan to a minimal plan that violates the same invariant.

    Args:
        node: The node under test, as for `hunt`.
        plan: The failing plan.
        outcome: The result of `run_plan` for this plan.
        budget: The maximum number of runs.
        promises: `all`, or `safety` if the cluster needn't recover from faults.
        sizes: Smaller cluster sizes to try. By default, the size doesn't change.
        assumes: The fault model that the shrunk plan must respect.
        ignore: The names of invariants that should not be checked.

    Returns:
        A finding with the shrunk plan and its recorded steps.

    Raises:
        InvalidSpec: An argument is invalid, or the outcome has no violation.
    """
    require_plan(plan)
    require_type("outcome", outcome, Outcome, "the result of lab.run_plan")
    require_type("budget", budget, int, "a number of runs")
    sizes = parse_cluster_sizes("sizes", sizes)
    if not outcome.violated:
        raise LabError("only a failing plan can be shrunk, but this outcome has no violation")
    subject = build_node_under_test(node, promises, ignore)
    finding = Finding(subject, _get_failure_kind(outcome), plan, plan, outcome)
    assumes = with_defaults(assumes, get_defaults(node).assumes)
    _shrink_finding(_PlanRunner(subject, _print_to_stderr), finding, budget, sizes, assumes)
    return finding


def _shrink_finding(
    runner: _PlanRunner, finding: Finding, budget: int, sizes: Sequence[int], assumes: Assumes
) -> None:
    """Shrink a finding's fault plan to a minimal failing plan, and record that plan's run."""
    plan = finding.plan
    outcome = finding.outcome
    deadline = runner.deadline
    runner.activity = f"shrinking: {finding.kind}"

    def restore_settings(smaller: Plan) -> Plan:
        """Reapply the node's timing, workload and fault model to a shrunk plan."""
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
        result = runner.run(smaller)
        return (
            result if _get_failure_kind(result) == _get_failure_kind(outcome) else Outcome(PASSED)
        )

    if outcome.invariant in (HANGS, ENDLESS):
        finding.why_not_minimal = "every shrinking attempt would be as slow as this run"
        if outcome.invariant == ENDLESS:
            _record_steps(
                runner, finding, replace(plan, max_steps=min(outcome.steps, MAX_STEPS)), deadline
            )
        return
    shrinker = build_plan_shrinker(
        plan,
        outcome,
        budget=budget,
        play=lambda candidate: play(restore_settings(candidate)),
        sizes=(plan.members, *sizes),
    )
    runner.deadline -= RECORDING_FACTOR * runner.estimate_seconds(outcome)
    try:
        again = runner.run(plan)
        if (again.digest, again.invariant) != (outcome.digest, outcome.invariant):
            finding.is_deterministic = False
            return
        fault_free = Plan(seed=plan.seed, members=plan.members)
        if outcome.at_ns:
            shrinker.shrink()
            if shrinker.is_exhausted:
                finding.why_not_minimal = f"the budget of {budget} runs was used up"
            else:
                finding.necessary = shrinker.check_which_items_are_required()
        elif play(
            restore_settings(fault_free)
        ).violated:  # it fails while booting, which rarely needs a fault
            shrinker.result = play(restore_settings(fault_free))
            shrinker.best = fault_free
    except _OutOfTime:
        finding.why_not_minimal = OUT_OF_TIME
    small = plan if shrinker.best == plan else restore_settings(shrinker.best)
    last = _record_steps(runner, finding, small, deadline) or shrinker.result
    finding.is_deterministic = last.invariant == outcome.invariant
    if finding.is_deterministic:
        finding.plan = small
        finding.outcome = last
    else:
        finding.transcript = Transcript()


def _record_steps(
    runner: _PlanRunner, finding: Finding, plan: Plan, deadline: float
) -> Outcome | None:
    """Rerun a plan, and store its transcript in `finding`. Return the outcome; None on timeout."""
    runner.deadline = deadline + MIN_OVERTIME
    runner.activity = f"recording: {finding.kind}"
    try:
        outcome, finding.transcript = record(finding.subject, plan, runner.periodic_callback)
    except _OutOfTime:
        finding.is_recording_cut_off = True
        return None
    return outcome
