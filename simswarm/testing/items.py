"""Runs scenario files (`*.swarm.yaml`) as tests, both whole swarms and hunts.

A file passes if its verdict is `pass`. It may contain settings for pytest:

    x-pytest: {seeds: 1..20, xfail: the reason, marks: [slow]}

Invariants:
    I1. Collecting tests reads only `x-pytest`; the file is parsed when the test runs.

Not here: running scenarios (`simswarm.run`).
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from simswarm.swarm.base.errors import ScenarioError, SimswarmError
from simswarm.swarm.base.printable import printable

if TYPE_CHECKING:
    from simswarm.runner.results.run import Run

KEY = "x-pytest"
KNOWN = ("seeds", "xfail", "marks")


class ScenarioFailed(Exception):
    """The verdict of a scenario is not `pass`."""

    def __init__(self, run: Run) -> None:
        super().__init__(f"verdict: {run.verdict}")
        self.run = run


class ScenarioFile(pytest.File):
    """A scenario file."""

    def collect(self) -> Iterator[ScenarioItem]:
        """Yield a test for each seed, or a single one without seeds."""
        settings = _settings(self.path)
        forced_seed = self.config.getoption("simswarm_seed")
        seeds = [forced_seed] if forced_seed is not None else _seeds(settings.get("seeds"))
        for seed in seeds:
            stem = self.path.name.removesuffix(".swarm.yaml")
            name = stem if seed is None else f"{stem}[seed{seed}]"
            item = ScenarioItem.from_parent(self, name=name, seed=seed)
            if "xfail" in settings:
                item.add_marker(pytest.mark.xfail(reason=str(settings["xfail"]), strict=True))
            for mark in settings.get("marks", ()):
                item.add_marker(str(mark))
            yield item


def _settings(path: Path) -> dict[str, Any]:
    from simswarm.files.problems import ScenarioErrors
    from simswarm.files.yamltext import Document
    from simswarm.scenario.text.files import read_text

    try:
        text, file = read_text(path)
        if KEY not in text:
            return {}
        data = Document(text, file).data
    except ScenarioErrors:
        return {}  # the test will report the error
    found = data.get(KEY) if isinstance(data, dict) else None
    if found is None:
        return {}
    fits = isinstance(found, dict) and all(key in KNOWN for key in found)
    if not fits or not isinstance(found.get("marks", []), list):
        example = "{seeds: 1..20, xfail: REASON, marks: [slow]}"
        raise pytest.UsageError(f"{path}: {KEY} is {example}, not {found!r}")
    return dict(found)


def _seeds(value: object) -> list[int | None]:
    """Return the seeds in a scenario's notation: `7`, `1..20`, `[1, 5, 9]`."""
    if value is None:
        return [None]
    from simswarm.scenario.grammar.quantities import seeds

    try:
        return list(seeds(value))
    except ValueError as error:
        raise pytest.UsageError(f"{KEY}: seeds: {error}") from None


class ScenarioItem(pytest.Item):
    """One run of a scenario file."""

    def __init__(self, *, seed: int | None, **rest: Any) -> None:
        super().__init__(**rest)
        self.seed = seed
        self.run: Run | None = None

    def runtest(self) -> None:
        from simswarm.api import run

        self.run = run(self.path, seed=self.seed, shares_objects=False)
        if self.run.verdict != "pass":
            raise ScenarioFailed(self.run)

    def repr_failure(self, excinfo: pytest.ExceptionInfo[BaseException], style: Any = None) -> Any:
        """Return one line per failed expectation or invariant, or the errors in the file with their
        places."""
        error = excinfo.value
        if isinstance(error, ScenarioFailed):
            return printable("\n".join(_lines_of(error.run)))
        if isinstance(error, ScenarioError):
            return printable(error.message)
        if isinstance(error, SimswarmError):
            return printable(f"{self.path.name}: {error.message}")
        return super().repr_failure(excinfo, style)

    def reportinfo(self) -> tuple[Path, int | None, str]:
        return self.path, None, self.name

    def report_lines(self) -> list[str]:
        """Return the lines for the report; the file itself is the falsifying scenario."""
        from simswarm.testing.failures import (
            SavedRun,
            relative_path,
            runs_folder,
            save_bundle,
        )

        command = f"simswarm run {shlex.quote(relative_path(self.path))}"
        if self.seed is not None:
            command += f" --seed {self.seed}"
        bundle, warnings = None, list[str]()
        if self.run is not None:
            warnings += self.run.scenario.origin.file_warnings
            folder = runs_folder(self.config)
            stem = self.path.name.removesuffix(".swarm.yaml")
            digest = self.run.digest.rsplit(":", 1)[-1][:6]
            try:
                bundle = save_bundle(self.run, folder / f"{stem}-{self.run.seed}-{digest}.swrun")
            except OSError as error:  # not `ByProduct`: pytest may turn warnings into errors
                warnings.append(f"the run can't be saved: {error}")
        return SavedRun(self.path, bundle, command, warnings=warnings).lines()


def _lines_of(run: Run) -> Iterator[str]:
    """Return a line for everything that did not hold, and the guesses."""
    for expectation in run.expectations:
        if expectation.verdict != "pass":
            where = f"  (line {expectation.line})" if expectation.line else ""
            yield f"{expectation.verdict}  {expectation.name}: {expectation.message}{where}"
    for premise in run.unmet_premises:
        where = f"  (line {premise.line})" if premise.line else ""
        yield f"undecided  {premise.name}: {premise.advice}{where}"
    for invariant in run.invariants:
        for violation in invariant.violations:
            yield f"fail  {invariant.name}: {violation}"
        if invariant.stopped:
            yield f"undecided  {invariant.name}: its checker stopped ({invariant.stopped})"
    if run.why_undecided:
        yield f"undecided  {run.why_undecided}"
    if run.recorded_digest is not None and run.misses_recorded_digest:
        yield f"undecided  {run.recorded_digest.message}"
    yield from (f"guess  {line}" for line in run.guess_lines())
