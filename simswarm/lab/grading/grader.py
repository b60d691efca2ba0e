"""Runs the stages of an assignment on one hand-in, and returns results in Gradescope's format.

Invariants:
    I1. The results depend on the hand-in, the stages and the salt, not on the machine's speed.
    I2. They name neither the salt nor a seed, from which the stage's other seeds would follow.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from simswarm.files.userfiles import ByProduct, remove_file
from simswarm.lab.grading.host import IMPORT_RULE, MISSING_CLASS
from simswarm.lab.grading.stages import Stage
from simswarm.lab.report import Report
from simswarm.lab.search import hunt
from simswarm.lab.vocabulary import MakeNode

SHRINK_BUDGET = 20
"""Runs for shrinking a failing plan. Students can shrink it further with `lab.shrink`."""
SHRINK_STEPS = 8_000
"""Steps of those runs together. A run without progress has ten times the steps of a usual one."""
MAX_OUTPUT = 50_000
"""Characters of one stage's report."""


@dataclass(frozen=True)
class Grade:
    """The result of one stage."""

    stage: Stage
    report: Report

    @property
    def failure(self) -> str:
        """The reason why the stage gives no points; empty if it is passed."""
        report, stage = self.report, self.stage
        if report.findings and IMPORT_RULE in report.findings[0].outcome.message:
            return f"an import failed: {IMPORT_RULE}"
        if report.findings and MISSING_CLASS in report.findings[0].outcome.message:
            return f"{MISSING_CLASS}; check the spelling of its name"
        if report.findings:
            return f"violated: {report.invariant}"
        if not report.held:
            return f"undecided: {report.why_undecided}"
        if report.counters["unreplicated writes"]:
            return "a member acknowledged a write before it had heard from any other member"
        # only a view shows that the leader is stable
        needs_view = stage.needs_view or stage.stable_leader
        if needs_view and report.counters["runs that served without a view"]:
            return "this stage needs a view that shows leaders and committed entries"
        return ""

    def as_json(self, page: Path) -> dict[str, Any]:
        """Return an element of Gradescope's `tests`, and save the counterexample to `page`."""
        output, extra = str(self.report)[:MAX_OUTPUT], {}
        remove_file(page)
        if self.report.findings:
            extra = {"invariant": self.report.invariant}
            with ByProduct("the counterexample's page"):
                extra["page"] = self.report.save_page(page).name
        elif self.failure:
            output = f"{self.failure}\n{output}"
        return {
            "name": self.stage.name,
            "score": 0 if self.failure else self.stage.points,
            "max_score": self.stage.points,
            "status": "failed" if self.failure else "passed",
            "output": output,
            "extra_data": {"runs": self.report.runs, **extra},
        }


def grade_stage(node: MakeNode, stage: Stage, salt: str, progress: Callable[[str], None]) -> Grade:
    """Run one stage; `progress` is called with a line before each run."""

    def seeds() -> Iterator[int]:
        for number, seed in enumerate(stage.salted_seeds(salt), 1):
            progress(f"{stage.name}: run {number} of {stage.seeds}")
            yield seed

    report = hunt(
        node,
        members=stage.members,
        seeds=seeds(),
        profile=stage.profile,
        max_election_timeout=stage.max_election_timeout,
        stable_leader=stage.stable_leader,
        promises=stage.promises,
        budget=SHRINK_BUDGET,
        step_budget=SHRINK_STEPS,
        progress=None,
    )
    if report.findings:
        report.findings[0].seed = -1
    return Grade(stage, report)
