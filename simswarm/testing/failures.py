"""Saves the run of a failed test as a scenario and a bundle, and prints the commands to look at it.

    falsifying scenario  .simswarm/failures/test_web-3e1d.swarm.yaml
    again                simswarm run .simswarm/failures/test_web-3e1d.swarm.yaml
    look                 simswarm replay .simswarm/failures/test_web-3e1d.swrun

Every run in a test is registered here. The newest one is the one that failed, because hypothesis
runs its smallest example last.

Invariants:
    I1. The saved scenario is complete: it needs neither the test nor its seed.
    I2. `again` is `simswarm run` only if that shows the test's own failure.
    I3. Saving never causes another failure: if it isn't possible, the report says so.

Not here: when a test has failed (`plugin.py`).
"""

from __future__ import annotations

import re
import shlex
import sys
from collections.abc import Callable, Sequence
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol
from warnings import catch_warnings

from simswarm.swarm.base.errors import PrivateFileWarning, SimswarmError
from simswarm.swarm.base.printable import printable

if TYPE_CHECKING:
    from simswarm.runner.results.run import Run
from simswarm.files.userfiles import write_file

SUFFIX = ".swarm.yaml"
_LONGEST_NAME = 60


class Source(Protocol):
    """A run in a test that can be written as a scenario."""

    @property
    def file_warnings(self) -> Sequence[str]:
        """Warnings of the private files that the run has read."""

    def scenario_text(self, name: str, folder: Path) -> str:
        """Return a scenario that repeats the run, for a file in the folder `beside`."""


class CheckFailed(AssertionError):
    """An invariant or an expectation of a swarm did not hold, as opposed to a test's assertion."""


_remembered: list[tuple[Source, Callable[[], str] | None]] = []


def save_if_test_fails(source: Source) -> None:
    """Register a run of the present test."""
    example = None
    if "hypothesis" in sys.modules:
        from simswarm.testing.examples import current_example

        example = current_example()
    _remembered[:] = [(source, example)]


def forget() -> None:
    """Forget all runs: another test begins."""
    _remembered.clear()


def remembered() -> Source | None:
    """Return the newest run of the present test."""
    return _remembered[-1][0] if _remembered else None


def remembered_example() -> str:
    """Return the hypothesis example of the newest run as text; empty if there is none."""
    example = _remembered[-1][1] if _remembered else None
    return "" if example is None else example()


class SavedRun(NamedTuple):
    """The files saved for a failed run."""

    scenario: Path
    bundle: Path | None
    again: str
    """The command that repeats the run."""
    remark: str = ""
    warnings: Sequence[str] = ()
    """Warnings of private files that are in the saved files."""

    def lines(self) -> list[str]:
        """Return the lines for the report."""
        found = [
            f"falsifying scenario  {relative_path(self.scenario)}",
            f"again                {self.again}",
        ]
        if self.bundle is not None:
            found.append(f"look                 simswarm replay {relative_path(self.bundle)}")
        if self.remark:
            found.append(f"note                 {self.remark}")
        return found + [f"warning              {printable(one)}" for one in self.warnings]


def save_run(source: Source, folder: Path, test: str, command: str, *, by_check: bool) -> SavedRun:
    """Save the run of a failed test.

    Args:
        source: the run.
        folder: the folder for the files.
        test: the test's name, used in the names of the files.
        command: the command that runs the test again. The report shows it unless the scenario
            alone shows the failure.
        by_check: True if a check of the swarm has failed the test, False if its own code has.
    """
    stem = _file_stem(test)
    text = source.scenario_text(stem, folder)
    name = f"{stem}-{sha256(text.encode()).hexdigest()[:4]}"
    scenario = folder / f"{name}{SUFFIX}"
    write_file(scenario, text)
    saved = _run(scenario, folder / f"{name}.swrun", command, by_check=by_check)
    return saved._replace(warnings=source.file_warnings)


def save_bundle(done: Run, path: Path) -> Path:
    """Save a run without Python's warnings of private files, which pytest may turn into errors.
    The report shows them."""
    with catch_warnings(action="ignore", category=PrivateFileWarning):
        return done.save(path)


def _run(scenario: Path, bundle: Path, command: str, *, by_check: bool) -> SavedRun:
    from simswarm.api import run

    again = f"simswarm run {shlex.quote(relative_path(scenario))}"
    try:
        done = run(scenario, shares_objects=False)
        save_bundle(done, bundle)
    except SimswarmError as error:
        return SavedRun(scenario, None, command, f"the scenario can't be run: {error.message}")
    except Exception as error:
        # an error of simswarm itself, which the scenario repeats
        return SavedRun(scenario, None, again, f"it ends in {type(error).__name__}: {error}")
    return SavedRun(scenario, bundle, again if by_check and done.verdict == "fail" else command)


def runs_folder(config: Any) -> Path:
    """Return the folder for saved runs, from pytest's options."""
    folder: Path = config.rootpath / str(config.getoption("simswarm_runs"))
    return folder


def relative_path(path: Path) -> str:
    """Return a path relative to the current folder if it is inside."""
    try:
        return str(path.relative_to(Path.cwd()))
    except ValueError:
        return str(path)


def _file_stem(test: str) -> str:
    """Return a test's name in a form that file names and scenarios allow."""
    stem = re.sub(r"[^A-Za-z0-9._-]+", "-", test.rsplit("::", 1)[-1]).strip("-.")
    return stem[:_LONGEST_NAME].strip("-.") or "test"
