"""Runs an audit: the experiments on the stack, and then on the stack with its fixes.

Invariants:
    I1. The report depends on the subject alone, not on the order in which workers finish.
    I2. A fix is reported only after all experiments were run with it.
    I3. After Ctrl-C the report has what was found until then, and says that it is incomplete.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Executor, as_completed
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

from simswarm.analysis.audit.checks import FOR_GOOD, NO_ELIGIBLE_NODE, duration, loss
from simswarm.analysis.audit.experiments import (
    MOST_ATTEMPTS,
    START_TIMES,
    Baseline,
    Experiment,
    Patch,
    Release,
    Setup,
    describe,
)
from simswarm.analysis.audit.findings import Finding, Key, findings
from simswarm.analysis.audit.fixes import UNSAFE, Changes, Proposal, changes, proposals
from simswarm.analysis.audit.observation import Observation, observe
from simswarm.analysis.audit.profiles import (
    assumed_to_end,
    find_oversized,
    left_out,
    profiles,
    reduce_oversized,
)
from simswarm.analysis.audit.report import Entry, Fix, Report, assumptions, effects
from simswarm.analysis.audit.subject import Subject, read_subject
from simswarm.runner.executor import process_pool, result_of
from simswarm.scenario.loading.write import flow
from simswarm.scenario.model.audit import Acceptance
from simswarm.scenario.text.settings import FlagValue

Progress = Callable[[int, int, str], None]
"""Called with the numbers of finished and of planned runs, and with the present step."""
_LOSES_REQUESTS = "deploy-loses-requests"
_OF_PINS = ("single-node", "patching")
_PINNED = "it is down for as long as that node is, also while the node is patched"
_LACK_OF_ROOM = ("no-room", "update-stuck", "never-starts")
_MAX_TASKS_TO_VARY = 10
"""Other start-up times only refine a finding, which is not worth minutes of work on many tasks."""


@dataclass
class Examination:
    """The experiments on one version of a stack, as far as they have come."""

    setup: Setup
    observations: dict[Experiment, Observation] = field(default_factory=dict)
    never_running: list[Finding] = field(default_factory=list)
    """The findings about services that had to be left out, because they never run."""
    unchecked: list[str] = field(default_factory=list)
    findings: dict[Key, Finding] = field(default_factory=dict)
    """All findings, the worst first."""

    def add(self, observations: Mapping[Experiment, Observation]) -> None:
        """Add observations, and bring the findings up to date."""
        self.observations |= observations
        found = [*self.never_running, *findings(self.setup, self.observations)]
        self.findings = {one.key: one for one in sorted(found, key=lambda one: one.order)}


class Auditor:
    """Runs one audit on some workers."""

    def __init__(self, pool: Executor, progress: Progress | None = None) -> None:
        self._pool, self._progress = pool, progress
        self._done = self._planned = 0
        self._step = ""

    def audit(self, subject: Subject, against: Subject | None = None) -> Report:
        """Audit a stack. With `against`, findings that this older one has too aren't new.

        Raises:
            ScenarioError: the swarm refuses a stack.
        """
        first, old = _prepare(subject), None
        setup = first.setup
        fixes: dict[Key, Fix] = {}
        advice: dict[Key, str] = {}
        chosen = changes((), subject.version)
        if not setup.profiles and not first.unchecked:
            first.unchecked.append("no service seems to run all the time (audit.one_shot)")
        is_interrupted = False
        try:
            self._examine(first, "experiments", varies=True)
            if against is not None:
                old = self._examine(_prepare(against), "the old stack").findings
            fixes, advice, chosen = self._try_proposals(setup, first)
        except KeyboardInterrupt:
            is_interrupted = True
        entries = [
            Entry(
                finding,
                fixes.get(key),
                advice.get(key, ""),
                _reason_to_accept(finding, subject.settings.accept),
                is_new=old is None or finding.is_worse_than(old.get(key)),
            )
            for key, finding in first.findings.items()
        ]
        return Report(
            subject.name,
            setup.profiles,
            tuple(entries),
            tuple(assumptions(setup, left_out(subject))),
            (*first.unchecked, *_doubts(first), *_open_questions(first)),
            effects(first.setup, first.observations),
            chosen,
            subject.version,
            self._done,
            is_interrupted,
        )

    # ── experiments ──────────────────────────────────────────────────────────────────────────

    def _examine(self, exam: Examination, step: str, *, varies: bool = False) -> Examination:
        """Run all experiments. `varies`: also with other start-up times, where those matter."""
        self._step = step
        if not self._observe_baseline(exam):
            return exam
        self._run(exam, exam.setup.experiments())
        more: list[Experiment] = []
        if not (patched := exam.observations[Patch()]).doubt:
            more += exam.setup.after_patch(patched)
        else:
            more += exam.setup.retry_patch(patched)
        losing = [one.service for one in exam.findings.values() if one.check == _LOSES_REQUESTS]
        for name, profile in exam.setup.profiles.items():
            can_vary = not profile.is_start_time_known and profile.tasks <= _MAX_TASKS_TO_VARY
            if varies and name in losing and can_vary:
                more += [Release(name, "good", time) for time in START_TIMES]
        self._run(exam, more)
        return exam

    def _observe_baseline(self, exam: Examination) -> bool:
        """Leave out the services that never run, and observe the others; False if none is left."""
        while exam.setup.profiles:
            self._run(exam, [Baseline()])
            baseline = exam.observations.pop(Baseline())
            failing = {
                name: NO_ELIGIBLE_NODE
                for name, profile in exam.setup.profiles.items()
                if profile.is_global_without_nodes
            }
            if not baseline.has_begun:
                services = baseline.services.items()
                failing |= {name: effect.shortage for name, effect in services if effect.shortage}
            elif not failing:
                exam.setup = replace(exam.setup, baseline=baseline)
                return True
            if not failing:
                exam.unchecked.append(f"the whole stack: {baseline.doubt}")
                return False
            exam.never_running += findings(exam.setup, {Baseline(): baseline})
            hint = "" if exam.setup.subject.is_cluster_known else "; describe your nodes with --on"
            exam.unchecked += [
                f"{name}, since it never runs: {why}{hint}" for name, why in failing.items()
            ]
            exam.setup = _setup(exam.setup.subject.without(failing))
        return False

    def _run(self, exam: Examination, experiments: Iterable[Experiment]) -> None:
        """Run experiments, and add their observations in the given order, even after Ctrl-C."""
        jobs = {
            one: self._pool.submit(observe, exam.setup.job(one))
            for one in dict.fromkeys(experiments)
        }
        self._planned += len(jobs)
        finished = {}
        try:
            for job in as_completed(jobs.values()):
                finished[job] = result_of(job)
                self._done += 1
                if self._progress is not None:
                    self._progress(self._done, self._planned, self._step)
        finally:
            exam.add({one: finished[job] for one, job in jobs.items() if job in finished})

    # ── fixes ────────────────────────────────────────────────────────────────────────────────

    def _try_proposals(
        self, whole: Setup, first: Examination
    ) -> tuple[dict[Key, Fix], dict[Key, str], Changes]:
        """Try all proposals together, without those that do harm or don't help.

        Returns:
            The fixes, advice for the other findings, and the changes that the fixes make up.
        """
        before, accepted = first.findings, whole.subject.settings.accept
        proposed = proposals(replace(whole, baseline=first.setup.baseline), list(before.values()))
        advice = {key: one.words for key, one in proposed.items() if not one.keys}
        chosen = {
            key: one
            for key, one in proposed.items()
            if one.keys and not _reason_to_accept(before[key], accepted)
        }
        while True:
            for key in _without_their_pins(chosen, proposed):
                advice[key] = f"{UNSAFE}: {chosen.pop(key).words}"
            if not chosen:
                return {}, advice, changes((), whole.subject.version)
            together = changes(
                ((key[1] or "", one) for key, one in chosen.items()), whole.subject.version
            )
            trial = self._try(whole, together.complete, together.labels, together.version)
            if withdrawn := dict(_withdrawn(chosen, first, trial)):
                advice |= withdrawn
                chosen = {key: one for key, one in chosen.items() if key not in withdrawn}
                continue
            alone = trial
            if together.by_hand and together.override:
                alone = self._try(whole, together.override, together.labels, whole.subject.version)
            elif together.by_hand:
                alone = first
            fixes = {key: _fix(key, one, first, trial, alone) for key, one in chosen.items()}
            return fixes, advice, together

    def _try(
        self, setup: Setup, keys: Mapping[str, Any], labels: Mapping[str, str], version: str | None
    ) -> Examination:
        changed = _setup(setup.subject.overridden(keys, labels, version))
        return self._examine(Examination(changed), "trying the fixes")


def _prepare(subject: Subject) -> Examination:
    """Choose the services to audit. Leaving one out is "not checked", unless the user chose to."""
    subject = subject.without(left_out(subject))
    skipped = {
        name: f"{reason}; list it under audit.one_shot, or write one_shot: [] to audit it (--on)"
        for name, reason in assumed_to_end(subject).items()
    }
    oversized, reduced = find_oversized(subject), reduce_oversized(subject)
    if reduced:
        subject = subject.overridden(reduced, {}, subject.version)
    skipped |= find_oversized(subject)
    unchecked = [f"{name}, since it {reason}" for name, reason in skipped.items()]
    unchecked += [
        f"{name} as written, since it {oversized[name]}. Its results are for {flow(keys)}"
        for name, keys in reduced.items()
        if name not in skipped
    ]
    return Examination(_setup(subject.without(skipped)), unchecked=unchecked)


def _setup(subject: Subject) -> Setup:
    return Setup(subject, profiles(subject))


def _reason_to_accept(finding: Finding, accepted: Sequence[Acceptance]) -> str:
    fitting = (one for one in accepted if one.service in (None, finding.service))
    return next((one.reason for one in fitting if one.check == finding.check), "")


def _doubts(exam: Examination) -> Iterator[str]:
    """Describe the experiments without a result; those with the same reason share a line."""
    by_doubt: dict[str, list[str]] = {}
    retry = ""
    for experiment, seen in exam.observations.items():
        if seen.doubt:
            by_doubt.setdefault(seen.doubt, []).append(describe(experiment))
        elif isinstance(experiment, Patch) and experiment.restarted:
            retry = f"; the other services' results are for {describe(experiment)}"
    for doubt, names in by_doubt.items():
        note = retry if describe(Patch()) in names else ""
        yield f"{', '.join(dict.fromkeys(names))}: {doubt}{note}"


def _open_questions(exam: Examination) -> Iterator[str]:
    """Describe what may be a weakness, although no check could say so."""
    for name, profile in exam.setup.profiles.items():
        attempts = profile.restart.max_attempts
        if attempts > MOST_ATTEMPTS and not profile.restart.window:
            yield f"{name} after {attempts} restarts: without a window, it isn't replaced then"
        seen = exam.observations.get(Release(name, "good"))
        if seen is None or seen.doubt or ("update-stuck", name) in exam.findings:
            continue
        effect, release = seen.services[name], f"a good release of {name}"
        if effect.pending and not exam.setup.subject.is_cluster_known:
            yield f"{release}: {effect.pending}; describe your nodes with --on"
        elif effect.update != "completed":
            yield f"{release}: the update ends as {effect.update}"
        elif loss(effect) == FOR_GOOD:
            yield f"{release}: it doesn't serve again"


def _without_their_pins(
    chosen: Mapping[Key, Proposal], proposed: Mapping[Key, Proposal]
) -> list[Key]:
    """Return the proposals of services whose data needs a pin that wasn't chosen."""
    unpinned = {key[1] for key, one in proposed.items() if one.pin and key not in chosen}
    return [key for key in chosen if key[1] in unpinned]


def _withdrawn(
    chosen: Mapping[Key, Proposal], first: Examination, trial: Examination
) -> Iterator[tuple[Key, str]]:
    """Yield the proposals that have done harm, or else those that haven't helped, with advice."""
    before, after = first.findings, trial.findings
    lacking = [one for one in _side_effects(first, trial) if one.check in _LACK_OF_ROOM]
    hungry = {key: one for key, one in chosen.items() if one.needs_room}
    suspects = [key for key in hungry if any(one.service == key[1] for one in lacking)]
    if lacking and hungry:
        for key in suspects or hungry:
            yield key, f"none: with {chosen[key].words}, {lacking[0].message}"
        return
    baseline = trial.setup.baseline
    for key, proposal in chosen.items():
        if baseline is None or key[1] not in baseline.services:
            yield key, f"none: with {proposal.words}, it never runs"
        elif doubt := _find_new_doubt(before[key], first, trial):
            yield key, f"{proposal.words} may help, but its trial has no result: {doubt}"
        elif key in after and not _is_better(after[key], before[key]):
            yield key, f"none: {proposal.words} was tried, and doesn't help"


def _find_new_doubt(finding: Finding, first: Examination, trial: Examination) -> str | None:
    """Return why a trial can't show that a finding is gone; None if it can."""
    before, after = (exam.observations.get(finding.experiment) for exam in (first, trial))
    return after.doubt if after and after.doubt and not (before and before.doubt) else None


def _is_better(after: Finding, before: Finding) -> bool:
    return before.is_worse_than(after) or after.seconds < before.seconds


def _side_effects(first: Examination, trial: Examination) -> list[Finding]:
    """Return the findings that a trial has added or made worse."""
    before, examined = first.findings, {None, *first.setup.profiles}
    return [
        one
        for key, one in trial.findings.items()
        if one.service in examined and one.is_worse_than(before.get(key))
    ]


def _fix(
    key: Key, proposal: Proposal, first: Examination, trial: Examination, alone: Examination
) -> Fix:
    """Return a proposal with its results: with all changes, and with the override `alone`."""
    own = changes([(key[1] or "", proposal)], first.setup.subject.version)
    effects = [one for one in _side_effects(first, trial) if one.service == key[1]]
    costs = [one.message for one in effects if one.check not in _OF_PINS]
    if proposal.pin is not None:
        costs = [_PINNED] * any(one.check in _OF_PINS for one in effects)
    left = trial.findings.get(key)
    if left is None and key[0] == "broken-release" and key[1]:
        seconds = loss(trial.observations[Release(key[1], "broken")].services[key[1]])
        costs += [f"{key[1]} is down for {duration(seconds)} until the rollback"] * (seconds > 0)
    meanwhile = alone.findings.get(key) if own.by_hand and own.override else None
    return Fix(
        proposal.words, own, left, meanwhile, tuple(dict.fromkeys((*costs, *proposal.price)))
    )


def audit(
    source: str | Path | Sequence[str | Path],
    *,
    on: str | Path | None = None,
    env: Mapping[str, str] | None = None,
    against: str | Path | None = None,
    jobs: int | None = None,
    allow_outside_files: bool = False,
) -> Report:
    """Find what will go wrong with a stack, and try fixes, on all cores. No file is written.

    Args:
        source: A stack file, several that are merged, or a scenario.
        on: A scenario whose cluster, images, applications and traffic to use.
        env: The variables of the stack files.
        against: An older stack file; findings that it has too aren't new.
        jobs: The number of processes; default: one per core.
        allow_outside_files: Follow links and references out of the project.

    Raises:
        ScenarioError: a file is wrong or outside the project, or the swarm refuses the stack.
    """
    files = [Path(source)] if isinstance(source, str | Path) else list(map(Path, source))
    variables = {
        f'env["{name}"]': FlagValue(value, "env", name) for name, value in (env or {}).items()
    }
    where = None if on is None else Path(on)
    read = partial(read_subject, allow_outside_files=allow_outside_files)
    subject = read(files, where, variables)
    old = None if against is None else read([Path(against)], where, variables, files)
    with process_pool(jobs, imports_main=False) as pool:
        report = Auditor(pool).audit(subject, old)
        if report.is_interrupted:
            raise KeyboardInterrupt
    return report
