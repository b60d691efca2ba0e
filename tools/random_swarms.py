"""Checks that random swarms converge: runs many generated scenarios, each with its own time limit.

    python -m tools.random_swarms [--runs 1000] [-j 2] [--first 0] [--out DIR]

A scenario is a swarm with services. For a minute and a half there are updates, drains and faults
of all forms; then all faults but the loss of disks are undone. The swarm must converge within the
time that its own settings allow (`simswarm/testing/bound.py`), and then create no more
tasks. All invariants must hold. Scenarios that fail are written to `.simswarm/failures/`, and the
command fails.

Method: hypothesis generates the scenarios from the number of a chunk alone, so a chunk is always
the same.
"""

from __future__ import annotations

import argparse
import sys
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path

from hypothesis import HealthCheck, Phase, given, seed, settings

import simswarm
from simswarm.parallel.executor import create_process_pool
from simswarm.runner.results.run import Run
from simswarm.swarm.base.time import SECOND, parse_duration
from simswarm.swarm.base.trace.committed import TaskStateChanged
from simswarm.testing.strategies import GeneratedScenario, list_failures, scenarios
from tools.benchmarks.machine import describe
from tools.benchmarks.running import ROOT
from tools.origin import REPORTS, written_by

CHUNK = 100
"""Hypothesis begins with small examples, so smaller chunks would find little."""
QUIET = 60
"""Simulated seconds after the time limit in which no task may be created."""
FAILURES = ROOT / ".simswarm" / "failures"


@dataclass
class Outcome:
    """The result of one scenario."""

    text: str
    events: Counter[str]
    measured: float
    """Seconds from the end of the faults until the swarm had converged."""
    bound: float
    wrong: list[str] = field(default_factory=list)


def chunk(number: int) -> list[Outcome]:
    """Generate and run the scenarios of a chunk."""
    found: list[Outcome] = []

    @seed(number)
    @settings(
        max_examples=CHUNK,
        database=None,
        deadline=None,
        phases=[Phase.generate],
        suppress_health_check=list(HealthCheck),
    )
    @given(scenarios(managers=[3, 5, 1], workers=[2, 0, 3]))
    def draw(scenario: GeneratedScenario) -> None:
        found.append(outcome(scenario))

    draw()
    return found


def outcome(scenario: GeneratedScenario) -> Outcome:
    """Run one scenario, and continue for some time after it has converged."""
    (expected,) = scenario.parts["expect"]
    # a scenario without services only expects a leader
    limits = expected.get("converged") or expected["leader_elected"]
    bound = parse_duration(limits["within"]) / SECOND
    healed = 90 if "after" in limits else 0
    kinds = Counter(key for event in scenario.events for key in event if key in KINDS)
    until = f"{healed + bound + QUIET:.0f}s"
    try:
        run = simswarm.run(scenario.text, until=until)
    except Exception as error:
        return Outcome(scenario.text, kinds, 0, bound, [f"{type(error).__name__}: {error}"])
    (expectation,) = run.expectations
    # a leader that needed no election passes without a measurement
    unmeasured = 0.0 if expectation.verdict == "pass" else bound
    measured = expectation.measured if isinstance(expectation.measured, float) else unmeasured
    wrong = list_failures(run) + late_tasks(run, healed + measured)
    return Outcome(scenario.text, kinds, measured, bound, wrong)


FAULTS = ("crash", "pause", "slow", "partition", "link", "disk", "clock")
KINDS = (*FAULTS, "drain", "scale", "update", "rollback", "container")


def late_tasks(run: Run, since: float) -> list[str]:
    """Return the tasks that a converged swarm has created."""
    created = [
        record
        for record in run.trace
        if isinstance(record, TaskStateChanged) and record.previous is None and record.t > since
    ]
    return [f"a task was created after the swarm had converged: {record}" for record in created[:1]]


def page(outcomes: Sequence[Outcome]) -> str:
    """Return the results as Markdown."""
    machine = describe()
    shares = sorted(outcome.measured / outcome.bound for outcome in outcomes)
    times = sorted(outcome.measured for outcome in outcomes)
    kinds: Counter[str] = sum((outcome.events for outcome in outcomes), Counter())
    wrong = [outcome for outcome in outcomes if outcome.wrong]
    happened = ", ".join(f"{count:,} × {kind}" for kind, count in kinds.most_common())
    rows = [
        f"| {name} | {_quantile(times, share):.1f} s | {_quantile(shares, share):.0%} |"
        for name, share in (("median", 0.5), ("90 %", 0.9), ("99 %", 0.99), ("longest", 1.0))
    ]
    return "\n".join(
        [
            "# Random swarms converge",
            "",
            f"{len(outcomes):,} generated scenarios, {len(wrong)} with a problem. After the last "
            "fault and the last change, each swarm had to converge within the time that its own "
            "settings allow, and to create no task in the minute after that. No invariant may be "
            f"violated. {written_by('python -m tools.random_swarms')}; {machine['python']}.",
            "",
            "| | until converged | share of the time limit |",
            "| --- | ---: | ---: |",
            *rows,
            "",
            f"Faults and changes: {happened}.",
            "",
        ]
    )


def _quantile(values: Sequence[float], share: float) -> float:
    return values[min(len(values) - 1, int(share * len(values)))]


def main() -> int:
    """Run the scenarios, write the page and print the failures."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--runs", type=int, default=1000)
    parser.add_argument("--first", type=int, default=0, help="the first chunk")
    parser.add_argument("-j", "--jobs", type=int, default=2)
    parser.add_argument("--out", type=Path, default=REPORTS)
    args = parser.parse_args()
    numbers = range(args.first, args.first + -(-args.runs // CHUNK))
    outcomes: list[Outcome] = []
    with create_process_pool(args.jobs) as pool:
        for done in pool.map(chunk, numbers):
            outcomes += done
            bad = sum(bool(outcome.wrong) for outcome in outcomes)
            print(f"{len(outcomes)} runs, {bad} wrong", file=sys.stderr, flush=True)
    for result in outcomes:
        if result.wrong:
            FAILURES.mkdir(parents=True, exist_ok=True)
            path = FAILURES / f"rest-{sha256(result.text.encode()).hexdigest()[:8]}.yaml"
            path.write_text(f"# {result.wrong[0]}\n{result.text}")
            print(f"{path}: {result.wrong[0]}")
    args.out.mkdir(parents=True, exist_ok=True)
    (args.out / "random-swarms.md").write_text(page(outcomes))
    return 1 if any(outcome.wrong for outcome in outcomes) else 0


if __name__ == "__main__":
    sys.exit(main())
