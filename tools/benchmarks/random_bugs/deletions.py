"""Measures how many deleted statements of Raft the README's property test notices.

    python -m tools.benchmarks.random_bugs.deletions --sample training --size 80 [-j 2]
        list the survivors, to study them when you improve the checks
    python -m tools.benchmarks.random_bugs.deletions [-j 2]
        measure the published sample, and write its section of results/detection-power.md

The test's examples don't depend on the code, and runs are deterministic. So each deletion gets the
examples that execute its statement, without hypothesis and without shrinking.
"""

from __future__ import annotations

import argparse
import gc
import sys
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from hypothesis import given, seed, settings

from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.run import play
from simswarm.testing import SETTINGS, raft_runs
from simswarm.testing.raft_examples import RaftExample
from tools.benchmarks.property_test import EXAMPLES
from tools.benchmarks.random_bugs import page
from tools.benchmarks.random_bugs.changes import SAMPLES, Change, Site, draw, sites_under
from tools.benchmarks.random_bugs.measurement import in_children
from tools.benchmarks.random_bugs.planting import Planter
from tools.benchmarks.random_bugs.trials import Trial, limit_memory
from tools.origin import ROOT, written_by

COMMAND = "python -m tools.benchmarks.random_bugs.deletions"
PACKAGES = ("raft", "raftmember")
HYPOTHESIS_SEED = 1


class Example(NamedTuple):
    """An example of the test, and its run with the correct code."""

    plan: Plan
    digest: str
    reached: frozenset[str]
    """The keys of the deletions whose statements the run executes."""


def draw_plans(count: int) -> list[Plan]:
    """Return the plans of the README's test."""
    plans = []

    @seed(HYPOTHESIS_SEED)
    @given(raft_runs(managers=[1, 3, 5]))
    @settings(SETTINGS, max_examples=count, database=None)
    def collect(example: RaftExample) -> None:
        plans.append(example.finding.plan)

    collect()
    return plans


def run_correct_code(
    plans: Sequence[Plan], planter: Planter, sites: Mapping[str, Site]
) -> list[Example]:
    """Run each plan with a probe at every site. The probes stay, so call this in a child."""
    reached = planter.probe(sites)
    examples = []
    for plan in plans:
        reached.clear()
        outcome = play(plan)
        assert not outcome.violated, f"the correct code violates '{outcome.invariant}': {plan}"
        examples.append(Example(plan, outcome.digest, frozenset(reached)))
    return examples


def try_deletion(site: Site, planter: Planter, examples: Sequence[Example]) -> Trial:
    """Delete a statement in this process, and run the examples until one fails."""
    limit_memory()
    planter.plant(site)
    key = site.change.key
    differing = []
    for number, example in enumerate(examples, 1):
        if key not in example.reached:
            continue
        outcome = play(example.plan)
        if outcome.violated:
            return Trial(key, "found", number, check=outcome.invariant, message=outcome.message)
        if outcome.digest != example.digest:
            differing.append(("example", number))
    verdict = "unseen" if differing else "without effect"
    return Trial(key, verdict, len(examples), differing=differing)


def measure(sample: str, size: int, jobs: int, count: int = EXAMPLES) -> dict[Change, Trial]:
    """Try a sample of the deletions whose statements the first `count` examples execute."""
    sites = {
        site.change.key: site
        for site in sites_under(ROOT, PACKAGES)
        if site.change.operator == "drop statement"
    }
    plans = draw_plans(count)
    gc.collect()
    planter = Planter(ROOT / "simswarm" / "swarm")
    [examples] = in_children({"baseline": partial(run_correct_code, plans, planter, sites)}, 1)
    executed = frozenset[str]().union(*(example.reached for example in examples))
    changes = draw((sites[key].change for key in executed), sample, size)
    work = {
        change.key: partial(try_deletion, sites[change.key], planter, examples)
        for change in changes
    }
    trials = {}
    for trial in in_children(work, jobs):
        trials[trial.key] = trial
        print(f"{len(trials)} of {len(changes)}: {trial.key} {trial.verdict}", file=sys.stderr)
    return {change: trials[change.key] for change in changes}


def format_section(trials: Mapping[Change, Trial]) -> Iterator[str]:
    """Yield the lines of the page's section, which lists every survivor."""
    yield page.DELETIONS_HEADING
    yield ""
    yield (
        "How many bugs in Raft does the README's property test find? One at a time, "
        f"{len(trials)} random statements that it executes in `swarm/raft/` and "
        "`swarm/raftmember/` were deleted: calls, assignments to attributes, and jumps. The checks "
        f"were improved with other statements only. {written_by(COMMAND)}."
    )
    yield ""
    yield (
        f"With {EXAMPLES} examples and the hypothesis seed {HYPOTHESIS_SEED}, the test failed for "
        f"{page.format_share(list(trials.values()))}. Every survivor counts as missed, even if it "
        "is harmless."
    )
    yield ""
    yield "| survivor | deleted statement | runs that differ |"
    yield "| --- | --- | ---: |"
    for change, trial in trials.items():
        if trial.verdict != "found":
            statement = change.statement.replace("|", r"\|")
            place = f"`{change.file}`, `{change.function}`"
            yield f"| {place} | `{statement}` | {len(trial.differing)} |"
    yield ""


def main() -> None:
    """Run the command."""
    parser = argparse.ArgumentParser(
        COMMAND, description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--sample", choices=SAMPLES, default=SAMPLES[0])
    parser.add_argument("--size", type=int, default=40, help="the number of deletions")
    parser.add_argument("-j", "--jobs", type=int, default=1, help="number of worker processes")
    parser.add_argument("--out", type=Path, default=ROOT / "results")
    options = parser.parse_args()
    section = "\n".join(format_section(measure(options.sample, options.size, options.jobs)))
    print(section)
    if options.sample == SAMPLES[0]:
        page.replace_deletions(options.out, section)


if __name__ == "__main__":
    main()
