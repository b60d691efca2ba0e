"""Runs an example of `raft_runs` in a test, and shrinks and reports the test's failure.

    while Hypothesis searches   run the example, and count what it has covered
    in its final run            first shrink the example, by rerunning the test with smaller plans;
                                then go on with the smallest plan, so that the test fails with it

Invariants:
    I1. A smaller plan is kept only if the test fails at the same place, and for the same invariant.
    I2. A scenario that `simswarm run` can't repeat says so in its first line.

The examples are generated in `raft_examples.py`, and tests are rerun by `reruns.py`.
"""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable
from copy import copy
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from traceback import extract_tb

from hypothesis import currently_in_test_context, event, note

from simswarm.files.userfiles import write_file
from simswarm.hunt.planfile import Finding
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.run import PASSED, UNKNOWN, VIOLATED, OracleSet, Outcome
from simswarm.hunt.raft.simplifications import build_plan_shrinker
from simswarm.hunt.raft.states import PROBES
from simswarm.hunt.raft.user_invariant import InvariantFunction
from simswarm.hunt.result import HuntRun, perform
from simswarm.interpreter import python_command
from simswarm.swarm.base.values import replace
from simswarm.testing.examples import is_searching
from simswarm.testing.failures import CheckFailed, save_if_test_fails
from simswarm.testing.raft_examples import RaftExample
from simswarm.testing.reruns import get_rerun_value, prepare_reruns


@dataclass(frozen=True)
class RaftOptions:
    """The arguments of `simulate` that say how an example is run and judged."""

    seed: int | None
    check: bool
    checks: OracleSet
    invariant: InvariantFunction | None


class RaftCheckFailed(CheckFailed):
    """Raised when a run of the managers alone violates an invariant."""

    def __init__(self, outcome: Outcome, scenario_text: str = "") -> None:
        super().__init__(f"{outcome.invariant}: {outcome.message}\n{scenario_text}".rstrip())
        self.invariant = outcome.invariant
        self.__cause__ = outcome.assertion


@dataclass
class _Candidate:
    """A smaller plan, which replaces the original one while a test is rerun."""

    original: Finding
    plan: Plan
    ended_at: int = 0
    """The simulated time in nanoseconds at which the latest run of the plan ended."""


_Test = Callable[[_Candidate], BaseException | None]


def simulate_example(example: RaftExample, options: RaftOptions) -> HuntRun:
    """Run an example of `raft_runs`. If the test is known to fail, shrink the example first.

    Raises:
        RaftCheckFailed: An invariant was violated, and `options.check` is set.
    """
    __tracebackhide__ = True
    if is_searching():
        return _search(example, options)
    if test := prepare_reruns():
        if not example.is_shrunk:
            _shrink(example, test)
        return _run_final_example(example, options)
    finished_run = _run(example, options)
    if options.check and finished_run.outcome.violated:
        example = copy(example)  # The caller may use its example again.
        _shrink(example, _build_test_of_one_call(options))
        return _run_final_example(example, options)
    save_if_test_fails(example.with_seed(options.seed))
    return finished_run


def _search(example: RaftExample, options: RaftOptions) -> HuntRun:
    """Run an example while Hypothesis searches for a failure, or while we shrink one."""
    __tracebackhide__ = True
    candidate = get_rerun_value()
    if isinstance(candidate, _Candidate) and example.finding == candidate.original:
        example.finding = replace(example.finding, plan=candidate.plan)
    save_if_test_fails(example.with_seed(options.seed))
    finished_run = _run(example, options)
    outcome = finished_run.outcome
    if isinstance(candidate, _Candidate):
        candidate.ended_at = outcome.at_ns
    _report_coverage(finished_run)
    if options.check and outcome.violated:
        raise RaftCheckFailed(outcome)
    return finished_run


def _report_coverage(finished_run: HuntRun) -> None:
    """Add a run to the statistics that `pytest --hypothesis-show-statistics` prints."""
    verdict = finished_run.outcome.verdict
    event("verdict", "unknown, linearizability undecided" if verdict == UNKNOWN else verdict)
    event("managers", finished_run.finding.plan.members)
    for planned in finished_run.scenario.events:
        event("planned event", planned.verb)
    for goal in PROBES:
        if finished_run.outcome.counters.get(goal):
            event(goal)


def _run(example: RaftExample, options: RaftOptions) -> HuntRun:
    __tracebackhide__ = True
    return perform(example.load(), options.seed, checks=options.checks, invariant=options.invariant)


# ── shrinking ────────────────────────────────────────────────────────────────────────────────


def _shrink(example: RaftExample, test: _Test) -> None:
    """Give the example the smallest plan with which the test fails in the same way."""
    original = example.finding

    def play(plan: Plan) -> Outcome:
        candidate = _Candidate(original, plan)
        failure = test(candidate)
        if failure is None:
            return Outcome(PASSED)
        return Outcome(VIOLATED, _identify(failure), at_ns=candidate.ended_at)

    outcome = play(original.plan)
    if outcome.violated:
        shrinker = build_plan_shrinker(
            original.plan, outcome, play=play, sizes=example.sizes, fixed=example.fixed
        )
        example.finding = replace(original, plan=shrinker.shrink())
    example.is_shrunk = True


def _build_test_of_one_call(options: RaftOptions) -> _Test:
    """Return a test that only runs a candidate, for a call of `simulate` outside Hypothesis."""

    def test(candidate: _Candidate) -> BaseException | None:
        example = RaftExample(replace(candidate.original, plan=candidate.plan))
        outcome = _run(example, options).outcome
        candidate.ended_at = outcome.at_ns
        return RaftCheckFailed(outcome) if outcome.violated else None

    return test


def _identify(failure: BaseException) -> str:
    """Return a text that is equal for two failures if they have the same reason."""
    if isinstance(failure, RaftCheckFailed):
        assertion = "" if failure.__cause__ is None else _identify(failure.__cause__)
        return f"{failure.invariant} {assertion}"
    places = [(frame.filename, frame.lineno) for frame in extract_tb(failure.__traceback__)]
    return f"{type(failure).__name__} {places}"


# ── reporting ────────────────────────────────────────────────────────────────────────────────


def _run_final_example(example: RaftExample, options: RaftOptions) -> HuntRun:
    """Run the shrunk example of a failing test, and report its scenario and its last state."""
    __tracebackhide__ = True
    shown = example.with_seed(options.seed)
    shown.needs_test_code = True
    save_if_test_fails(shown)
    try:
        finished_run = _run(example, options)
    except BaseException as error:  # from the user's invariant, such as `pytest.fail`
        error.add_note(shown.text.rstrip())
        raise
    outcome = finished_run.outcome
    shown.final_run = finished_run.with_full_trace()
    state = "\n".join(finished_run.describe_failure())
    if options.check and outcome.violated:
        shown.needs_test_code = not _is_repeated_by_command(shown, outcome)
        failure = RaftCheckFailed(outcome, shown.text)
        failure.add_note(state)
        raise failure
    if currently_in_test_context():
        note(shown.text + state)
    return finished_run


def _is_repeated_by_command(example: RaftExample, outcome: Outcome) -> bool:
    """Return True if `simswarm run` finds the same violation in the example.

    The command runs in a new process, because the test may have patched Raft in this one.
    """
    with TemporaryDirectory() as folder:
        scenario = Path(folder, "example.yaml")
        write_file(scenario, example.text)
        command = python_command("-m", "simswarm", "run", str(scenario), "--format", "json")
        output = subprocess.run(command, cwd=folder, capture_output=True, check=False).stdout
    hunt = json.loads(output or "{}").get("hunt", {})
    return bool(hunt.get("invariant") == outcome.invariant)
