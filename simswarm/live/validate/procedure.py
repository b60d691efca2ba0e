"""Carry out a validation: collect real runs, simulate their scenario, and compare the two.

    check each column ──> real runs, one at a time ──> simulate many seeds ──> compare

A column is one way to run the scenario: simulated, live, or on Docker's swarm mode. Nothing is
simulated during a real run, because that would slow the run down. Each real run has its own state
directory next to those of `live`, so `live down --all` can clean up after a killed command.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from importlib import import_module
from pathlib import Path
from typing import NamedTuple

from simswarm.extras import needed_by
from simswarm.files.problems import Problem
from simswarm.files.userfiles import OptionalOutput
from simswarm.live.compare.scenarios import compare_scenarios
from simswarm.live.options import LiveOptions
from simswarm.live.program_output import Cause
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.validate.calibration import measure_loss
from simswarm.live.validate.runs import (
    REAL_COLUMNS,
    RealColumn,
    RealRun,
    Sample,
    read_real_run,
    simulate,
)
from simswarm.live.validate.validation import (
    FIRST_SEEDS,
    MORE_SEEDS,
    Validation,
    build_simulated_scenario,
    evaluate,
)
from simswarm.parallel.executor import create_process_pool
from simswarm.report.sentences import format_span
from simswarm.runner.options import RunOptions
from simswarm.runner.results.bundle import Bundle
from simswarm.runner.results.changes import format_changes
from simswarm.runner.results.run import Run
from simswarm.runner.runner import play
from simswarm.scenario.links import build_network_profile
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import ScenarioError, SimswarmError, Unavailable
from simswarm.swarm.base.words import plural

CheckSupport = Callable[[LiveOptions], tuple[Scenario, list[Problem]]]
"""Loads the scenario for one kind of real swarm, and lists what that swarm can't run."""


class UnsuitableRuns(Exception):
    """Raised when the saved real runs can't be used for the requested validation."""


class Frontend(NamedTuple):
    """The functions through which a validation shows its progress and saves its real runs."""

    say: Callable[..., None]
    """Shows lines of text, with an optional `style`."""
    say_problem: Callable[[str, str], None]
    """Shows, in a style, a message that may quote several lines of foreign output."""
    show_wait: Callable[[str], AbstractContextManager[Callable[[str], None]]]
    """Its context yields a callback that replaces the status line."""
    show_seeds: Callable[[], AbstractContextManager[Callable[[int, int], None]]]
    """Its context yields a callback that takes the number of finished seeds and their total."""


@dataclass
class Validator:
    """The steps of one validation, and the runs that they have collected so far."""

    scenario: Scenario
    folder: Path
    """The directory in which the bundles are saved."""
    frontend: Frontend
    mark: str = field(default_factory=lambda: os.urandom(3).hex())
    """A random ID that makes the names of this validation's bundles and swarms unique."""
    runs: list[RealRun] = field(default_factory=list)
    samples: list[Sample] = field(default_factory=list)
    refused: dict[RealColumn, str] = field(default_factory=dict)
    """The columns that don't support the scenario, with the reason."""
    failures: dict[RealColumn, str] = field(default_factory=dict)
    """The columns on which a run could not be started, with the reason."""
    example: Path | None = None
    """The bundle of one simulated run."""
    _shown_failures: set[Cause] = field(default_factory=set)

    def read_saved_runs(
        self, bundles: Sequence[Bundle], columns: Collection[str], *, calibrates: bool
    ) -> None:
        """Collect the saved real runs that belong to `columns`.

        Raises:
            UnsuitableRuns: No run belongs to the columns, or one has other events or expectations
                than the scenario. If `calibrates` is True, stack and cluster must be equal too.
        """
        unique = {bundle.path.resolve(): bundle for bundle in bundles}.values()
        runs = [read_real_run(bundle) for bundle in unique]
        loss = measure_loss([run for run in runs if run.column in columns and not run.lost])
        saved = [
            self._compare_saved_run(bundle, run, loss, calibrates=calibrates)
            for bundle, run in zip(unique, runs, strict=True)
        ]
        self.runs = [run for run in saved if run.column in columns]
        if not self.runs:
            raise UnsuitableRuns(
                f"--columns excludes every --bundle; add the column {saved[0].column}"
            )

    def _compare_saved_run(
        self, bundle: Bundle, run: RealRun, measured_loss: int, *, calibrates: bool
    ) -> RealRun:
        has_measured_loss = build_network_profile(self.scenario.cluster).link.loss == measured_loss
        changes = compare_scenarios(bundle, self.scenario, has_measured_loss=has_measured_loss)
        sources = bundle.path.name, "the scenario"
        settings = tuple(change.describe(*sources) for change in changes.settings)
        for key, noun in (("events", "events"), ("expect", "expectations")):
            if any(change.path[0] == key for change in changes.settings):
                raise UnsuitableRuns(
                    f"{bundle.path} is a run of a scenario with other {noun}; leave out --bundle "
                    f"to run this scenario\n{format_changes(settings)}"
                )
        if calibrates and any(
            change.path[0] not in ("nemesis", "until") for change in changes.settings
        ):
            raise UnsuitableRuns(
                f"{bundle.path} is a run of another stack or cluster, so --calibrate can't use its "
                f"times; name the scenario that it ran\n{format_changes(settings)}"
            )
        if estimates := [change.describe(*sources) for change in changes.estimates]:
            self.frontend.say(
                "the simulation uses the scenario's time estimates:",
                *format_changes(estimates).splitlines(),
            )
        if unknown := [".".join(change.path) for change in changes.unknown]:
            self.frontend.say(
                f"{bundle.path.name} has another release's routes or another key's fingerprints, "
                "so these can't be compared, and are assumed to be unchanged:",
                *format_changes(unknown).splitlines(),
            )
        return replace(run, other_settings=settings)

    def perform_real_runs(
        self, columns: Collection[str], options: LiveOptions, check: CheckSupport, count: int
    ) -> None:
        """Run the scenario `count` times on each real column that supports it.

        The runs alternate between the columns, so that background load affects both equally.

        Raises:
            Unavailable: There is no engine, all real columns are refused, or no run has started.
        """
        real = [column for column in REAL_COLUMNS if column in columns]
        if not real:
            return  # Before the imports, because simulating doesn't need the `live` extra.
        with needed_by("simswarm validate"):
            import_module("simswarm.live.hosts.start")
        from simswarm.live.hosts.image import ImageBuildFailed

        accepted = self._check_columns(real, options, check)
        self._announce_duration(count * len(accepted))
        for number in range(1, count + 1):
            for column, (scenario, own) in accepted.items():
                self.frontend.say(f"{column}, run {number} of {count}")
                try:
                    self._perform_real_run(scenario, own, f"{column}-{number}")
                except ScenarioError:
                    raise
                except SimswarmError as error:
                    if isinstance(error, ImageBuildFailed) and not self.runs:
                        raise  # All runs use the same image, so each would repeat the slow build.
                    self.failures[column] = error.message
                    self.frontend.say_problem(f"  failed to start: {error.message}", "bold red")
        if not self.runs:
            raise Unavailable(_format_reasons(self.failures))

    def _check_columns(
        self, columns: Sequence[RealColumn], options: LiveOptions, check: CheckSupport
    ) -> dict[RealColumn, tuple[Scenario, LiveOptions]]:
        """Return the columns that can run the scenario, each with its scenario and options."""
        accepted: dict[RealColumn, tuple[Scenario, LiveOptions]] = {}
        texts: dict[str, None] = {}
        for column in columns:
            own = options._replace(kind="docker" if column == "docker" else "simswarm")
            scenario, problems = check(own)
            texts |= dict.fromkeys(problem.text() for problem in problems)
            if errors := [problem.message for problem in problems if problem.is_error]:
                self.refused[column] = "; ".join(dict.fromkeys(errors))
            else:
                accepted[column] = scenario, own
        for text in texts:
            self.frontend.say(*text.splitlines())
        if not accepted:
            raise Unavailable(_format_reasons(self.refused))
        for column, why in self.refused.items():
            self.frontend.say_problem(f"the column {column} is skipped: {why}", "yellow")
        return accepted

    def _announce_duration(self, run_count: int) -> None:
        with self.frontend.show_wait("simulating it once"):
            lasts = round(
                play(self.scenario, RunOptions(digest=False)).result["simulated_seconds"] * 1e9
            )
        self.frontend.say(
            f"{self.scenario.name}: {plural(run_count, 'real run')} of about {format_span(lasts)}, "
            f"in total {format_span(run_count * lasts)} plus the time to start and remove each "
            "run's hosts",
            style="bold",
        )

    def _perform_real_run(self, scenario: Scenario, options: LiveOptions, name: str) -> None:
        from simswarm.live.runner import InterruptedRun
        from simswarm.live.session import run_live

        def say_indented(text: str) -> None:
            self.frontend.say(f"  {text}")

        folder = StateFolder(f"validate-{self.mark}-{name}")
        try:
            with self.frontend.show_wait("starting the swarm") as progress:
                done = run_live(
                    scenario,
                    folder,
                    options,
                    say_indented,
                    progress=progress,
                    shown_failures=self._shown_failures,
                )
        except InterruptedRun as interrupted:
            self._save_real_run(interrupted.run, name)
            raise
        self._save_real_run(done, name)

    def _save_real_run(self, done: Run, name: str) -> None:
        path = done.save(self._get_bundle_path(name), live=True)
        self.runs.append(read_real_run(Bundle(path)))
        reason = f" ({done.why_undecided})" if done.why_undecided else ""
        self.frontend.say(f"  {done.verdict}{reason}: {path}")

    def simulate_and_evaluate(self, seeds: Sequence[int] | None, workers: int | None) -> Validation:
        """Simulate the scenario of the real runs, and compare those runs with the results.

        Args:
            seeds: The seeds to simulate. The default is `FIRST_SEEDS`, then `MORE_SEEDS` if a real
                run isn't predicted.
            workers: The number of processes, or None for the default.
        """
        scenario = build_simulated_scenario(self.scenario, self.runs)
        if self.runs:
            with OptionalOutput("the bundle of a simulated run"):
                self.example = play(scenario, RunOptions(keeps_summaries=True)).save(
                    self._get_bundle_path("simulated")
                )
        lock = format_locked_scenario(scenario)
        with create_process_pool(workers) as pool:
            for batch in (FIRST_SEEDS, MORE_SEEDS) if seeds is None else (seeds,):
                more = " more, to rule out a statistical outlier" if self.samples else ""
                self.frontend.say(f"simulating {plural(len(batch), 'seed')}{more}")
                with self.frontend.show_seeds() as show:
                    for done, sample in enumerate(simulate(lock, batch, pool), 1):
                        self.samples.append(sample)
                        show(done, len(batch))
                with self.frontend.show_wait("comparing"):
                    validation = self.evaluate_runs()
                if validation.predicted is not False:
                    break
        return validation

    def evaluate_runs(self) -> Validation:
        """Compare the real runs with the seeds that have been simulated so far."""
        scenario = build_simulated_scenario(self.scenario, self.runs)
        return evaluate(scenario, self.samples, self.runs, self.failures)

    def _get_bundle_path(self, suffix: str) -> Path:
        return self.folder / f"{self.scenario.name}-{self.mark}-{suffix}.swrun"


def _format_reasons(reasons: Mapping[RealColumn, str]) -> str:
    if len(set(reasons.values())) == 1:
        return next(iter(reasons.values()))
    return "\n".join(f"{column}: {why}" for column, why in reasons.items())
