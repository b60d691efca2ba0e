"""Run the acceptance tests and write `build/reports/acceptance.md`.

Usage: `python -m tests.acceptance [ID …]`. An id may be a prefix: `rep` runs only that area.
"""

from __future__ import annotations

import sys
from collections import Counter

import pytest

from tests.acceptance.table import (
    FAILS,
    HOLDS,
    TESTS,
    Proofs,
    areas,
    contradictions,
    get_verdict,
    proofs,
    render,
)
from tests.acceptance.watched import LIST, invariant_names, watched
from tools.origin import REPORTS


class Outcomes:
    """Collects from pytest which tests passed, over all phases and parameters."""

    def __init__(self) -> None:
        self.passed: set[str] = set()
        self.failed: set[str] = set()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        name = report.nodeid.partition("[")[0].removeprefix("tests/")
        if report.failed:
            self.failed.add(name)
        elif report.when == "call" and report.passed:
            self.passed.add(name)

    def verdict(self, tests: tuple[str, ...]) -> str:
        """A row holds if all its tests ran and none failed."""
        good = all(test in self.passed and test not in self.failed for test in tests)
        return HOLDS if good else FAILS


def main(wanted: list[str]) -> int:
    """Run the tests, write the table, and print how many rows hold."""
    listed, proved = areas(), proofs()
    checks, errors = watched(listed, LIST.read_text(), invariant_names())
    if wrong := contradictions(listed, proved) + errors:
        print("\n".join(wrong))
        return 2
    asked: Proofs = {
        id: tests for id, tests in proved.items() if not wanted or id.startswith(tuple(wanted))
    }
    outcomes = Outcomes()
    tests = sorted({f"{TESTS}/{test}" for tests in asked.values() for test in tests})
    if tests:
        pytest.main(["-q", "--no-header", *tests], plugins=[outcomes])
    known = {id: outcomes.verdict(tests) for id, tests in asked.items()}
    verdicts = {row.id: get_verdict(row, proved, known) for area in listed for row in area.rows}
    REPORTS.mkdir(parents=True, exist_ok=True)
    (REPORTS / "acceptance.md").write_text(render(listed, proved, verdicts, checks))
    counts = Counter(verdict.partition(":")[0] for verdict in verdicts.values())
    print(", ".join(f"{count} {verdict}" for verdict, count in counts.most_common()))
    return 1 if FAILS in counts else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
