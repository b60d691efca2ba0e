"""Runs an audit: fault injection experiments on a stack, first without and then with fixes.

Invariants:
    I1. The report depends on the input alone, not on the order in which workers finish.
    I2. A fix is reported only after all experiments were run with it.
    I3. After Ctrl-C the report contains the findings so far, and is marked as interrupted.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Executor, as_completed
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

from simswarm.analysis.audit.audit_input import AuditInput, read_audit_input
from simswarm.analysis.audit.checks.startup import NO_ELIGIBLE_NODE
from simswarm.analysis.audit.checks.weakness import INDEFINITE, compute_downtime, format_seconds
from simswarm.analysis.audit.experiments import (
    MAX_TESTED_ATTEMPTS,
    START_TIMES,
    Baseline,
    Experiment,
    Patch,
    Release,
    Setup,
    describe_experiment,
)
from simswarm.analysis.audit.findings import Finding, Key, build_findings
from simswarm.analysis.audit.fixes import (
    UNSAFE,
    Changes,
    Proposal,
    build_proposals,
    combine_proposals,
)
from simswarm.analysis.audit.observation import Observation, observe
from simswarm.analysis.audit.profiles import (
    build_downsizing_overrides,
    build_profiles,
    find_excluded_services,
    find_likely_one_shots,
    find_oversized_services,
)
from simswarm.analysis.audit.report import Entry, Fix, Report, list_assumptions, summarize_effects
from simswarm.runner.executor import create_process_pool, get_job_result
from simswarm.scenario.loading.write import format_flow_style
from simswarm.scenario.model.audit import Acceptance
from simswarm.scenario.text.settings import FlagValue

Progress = Callable[[int, int, str], None]
"""Callback that receives the number of finished runs, the number of planned runs, and the name of
the current phase.
"""
_LOSES_REQUESTS = "deploy-loses-requests"
_CHECKS_AFFECTED_BY_PINS = ("single-node", "patching")
_PINNING_TRADEOFF = "the pinned node is a single point of failure, also during maintenance"
_CAPACITY_CHECKS = ("no-room", "update-stuck", "never-starts")
_MAX_TASKS_TO_VARY = 10
"""The largest task count for which a release is repeated with other start-up times. Those runs only
refine a finding, and take minutes for large services.
"""


@dataclass
class StackResults:
    """The observations and findings collected so far for one version of a stack."""

    setup: Setup
    observations: dict[Experiment, Observation] = field(default_factory=dict)
    never_running: list[Finding] = field(default_factory=list)
    """The findings about services that were excluded from the experiments because they never start.
    """
    unchecked: list[str] = field(default_factory=list)
    findings: dict[Key, Finding] = field(default_factory=dict)
    """All findings, the worst first."""

    def add(self, observations: Mapping[Experiment, Observation]) -> None:
        """Add observations, and recompute the findings."""
        self.observations |= observations
        combined = [*self.never_running, *build_findings(self.setup, self.observations)]
        combined.sort(key=lambda finding: finding.order)
        self.findings = {finding.key: finding for finding in combined}


class Auditor:
    """Runs the experiments of one audit on a pool of worker processes."""

    def __init__(self, pool: Executor, progress: Progress | None = None) -> None:
        self._pool, self._progress = pool, progress
        self._done = self._planned = 0
        self._step = ""

    def audit(self, audit_input: AuditInput, against: AuditInput | None = None) -> Report:
        """Audit a stack, and return the report.

        Args:
            audit_input: The stack and its cluster.
            against: An older version of the stack. Findings that it also has are not marked as new.

        Raises:
            ScenarioError: The swarm refuses to deploy a stack.
        """
        original, old = _select_services(audit_input), None
        setup = original.setup
        fixes: dict[Key, Fix] = {}
        advice: dict[Key, str] = {}
        chosen = combine_proposals((), audit_input.version)
        if not setup.profiles and not original.unchecked:
            original.unchecked.append("no service appears to be long-running (audit.one_shot)")
        is_interrupted = False
        try:
            self._run_all_experiments(original, "experiments", vary_start_times=True)
            if against is not None:
                old = self._run_all_experiments(_select_services(against), "the old stack").findings
            fixes, advice, chosen = self._test_proposed_fixes(setup, original)
        except KeyboardInterrupt:
            is_interrupted = True
        entries = [
            Entry(
                finding,
                fixes.get(key),
                advice.get(key, ""),
                _find_acceptance_reason(finding, audit_input.settings.accept),
                is_new=old is None or finding.is_worse_than(old.get(key)),
            )
            for key, finding in original.findings.items()
        ]
        return Report(
            name=audit_input.name,
            profiles=setup.profiles,
            entries=tuple(entries),
            assumptions=tuple(list_assumptions(setup, find_excluded_services(audit_input))),
            unchecked=(
                *original.unchecked,
                *_describe_incomplete_experiments(original),
                *_describe_suspicious_results(original),
            ),
            effects=summarize_effects(original.setup, original.observations),
            changes=chosen,
            version=audit_input.version,
            runs=self._done,
            is_interrupted=is_interrupted,
        )

    # ── experiments ──────────────────────────────────────────────────────────────────────────

    def _run_all_experiments(
        self, stack_results: StackResults, phase_name: str, *, vary_start_times: bool = False
    ) -> StackResults:
        """Run all experiments on one version of the stack.

        With `vary_start_times`, releases that lose requests are repeated with other start-up times.
        """
        self._step = phase_name
        if not self._observe_baseline(stack_results):
            return stack_results
        self._run_experiments(stack_results, stack_results.setup.list_experiments())
        more: list[Experiment] = []
        if not (patched := stack_results.observations[Patch()]).incomplete_reason:
            more += stack_results.setup.list_crashes_after_patch(patched)
        else:
            more += stack_results.setup.list_patch_retries(patched)
        services_losing_requests = [
            finding.service
            for finding in stack_results.findings.values()
            if finding.check == _LOSES_REQUESTS
        ]
        for name, profile in stack_results.setup.profiles.items():
            can_vary = not profile.is_start_time_known and profile.tasks <= _MAX_TASKS_TO_VARY
            if vary_start_times and name in services_losing_requests and can_vary:
                more += [Release(name, "good", time) for time in START_TIMES]
        self._run_experiments(stack_results, more)
        return stack_results

    def _observe_baseline(self, stack_results: StackResults) -> bool:
        """Observe the stack without faults, excluding services that never start.

        Return False if no baseline could be established, so that no experiment can run.
        """
        while stack_results.setup.profiles:
            self._run_experiments(stack_results, [Baseline()])
            baseline = stack_results.observations.pop(Baseline())
            failing = {
                name: NO_ELIGIBLE_NODE
                for name, profile in stack_results.setup.profiles.items()
                if profile.is_global_without_nodes
            }
            if not baseline.has_begun:
                services = baseline.services.items()
                failing |= {name: effect.shortage for name, effect in services if effect.shortage}
            elif not failing:
                stack_results.setup = replace(stack_results.setup, baseline=baseline)
                return True
            if not failing:
                stack_results.unchecked.append(f"the whole stack: {baseline.incomplete_reason}")
                return False
            stack_results.never_running += build_findings(
                stack_results.setup, {Baseline(): baseline}
            )
            hint = (
                ""
                if stack_results.setup.audit_input.is_cluster_known
                else "; describe your nodes with --on"
            )
            stack_results.unchecked += [
                f"{name}, since it never runs: {why}{hint}" for name, why in failing.items()
            ]
            stack_results.setup = _build_experiment_setup(
                stack_results.setup.audit_input.without_services(failing)
            )
        return False

    def _run_experiments(
        self, stack_results: StackResults, experiments: Iterable[Experiment]
    ) -> None:
        """Run experiments in parallel, and record their observations in the given order.

        Finished observations are kept even after Ctrl-C.
        """
        jobs = {
            experiment: self._pool.submit(observe, stack_results.setup.build_job(experiment))
            for experiment in dict.fromkeys(experiments)
        }
        self._planned += len(jobs)
        finished = {}
        try:
            for job in as_completed(jobs.values()):
                finished[job] = get_job_result(job)
                self._done += 1
                if self._progress is not None:
                    self._progress(self._done, self._planned, self._step)
        finally:
            stack_results.add(
                {experiment: finished[job] for experiment, job in jobs.items() if job in finished}
            )

    # ── fixes ────────────────────────────────────────────────────────────────────────────────

    def _test_proposed_fixes(
        self, setup: Setup, original: StackResults
    ) -> tuple[dict[Key, Fix], dict[Key, str], Changes]:
        """Test all proposed fixes together, and drop the fixes that are harmful or ineffective.

        Returns:
            The fixes, advice for the other findings, and the combined changes of the fixes.
        """
        before, accepted = original.findings, setup.audit_input.settings.accept
        proposed = build_proposals(
            replace(setup, baseline=original.setup.baseline), list(before.values())
        )
        advice = {
            key: proposal.description for key, proposal in proposed.items() if not proposal.keys
        }
        chosen = {
            key: proposal
            for key, proposal in proposed.items()
            if proposal.keys and not _find_acceptance_reason(before[key], accepted)
        }
        while True:
            for key in _find_unpinned_proposals(chosen, proposed):
                advice[key] = f"{UNSAFE}: {chosen.pop(key).description}"
            if not chosen:
                return {}, advice, combine_proposals((), setup.audit_input.version)
            combined = combine_proposals(
                ((key[1] or "", proposal) for key, proposal in chosen.items()),
                setup.audit_input.version,
            )
            trial = self._run_trial(setup, combined.complete, combined.labels, combined.version)
            if withdrawn := dict(_find_proposals_to_drop(chosen, original, trial)):
                advice |= withdrawn
                chosen = {key: proposal for key, proposal in chosen.items() if key not in withdrawn}
                continue
            override_trial = trial
            if combined.by_hand and combined.override:
                override_trial = self._run_trial(
                    setup, combined.override, combined.labels, setup.audit_input.version
                )
            elif combined.by_hand:
                override_trial = original
            fixes = {
                key: _build_tested_fix(key, proposal, original, trial, override_trial)
                for key, proposal in chosen.items()
            }
            return fixes, advice, combined

    def _run_trial(
        self, setup: Setup, keys: Mapping[str, Any], labels: Mapping[str, str], version: str | None
    ) -> StackResults:
        changed = _build_experiment_setup(setup.audit_input.with_override(keys, labels, version))
        return self._run_all_experiments(StackResults(changed), "testing the fixes")


def _select_services(audit_input: AuditInput) -> StackResults:
    """Choose the services to audit, and list the skipped ones as "not checked".

    Services that the user has declared as not long-running are excluded without such an entry.
    """
    audit_input = audit_input.without_services(find_excluded_services(audit_input))
    skipped = {
        name: f"{reason}; list it under audit.one_shot, or write one_shot: [] to audit it (--on)"
        for name, reason in find_likely_one_shots(audit_input).items()
    }
    oversized, reduced = (
        find_oversized_services(audit_input),
        build_downsizing_overrides(audit_input),
    )
    if reduced:
        audit_input = audit_input.with_override(reduced, {}, audit_input.version)
    skipped |= find_oversized_services(audit_input)
    unchecked = [f"{name}, since it {reason}" for name, reason in skipped.items()]
    unchecked += [
        f"{name} as written, since it {oversized[name]}. "
        f"Its results are for {format_flow_style(keys)}"
        for name, keys in reduced.items()
        if name not in skipped
    ]
    return StackResults(
        _build_experiment_setup(audit_input.without_services(skipped)), unchecked=unchecked
    )


def _build_experiment_setup(audit_input: AuditInput) -> Setup:
    return Setup(audit_input, build_profiles(audit_input))


def _find_acceptance_reason(finding: Finding, accepted_findings: Sequence[Acceptance]) -> str:
    matching = (
        acceptance
        for acceptance in accepted_findings
        if acceptance.service in (None, finding.service)
    )
    return next(
        (acceptance.reason for acceptance in matching if acceptance.check == finding.check), ""
    )


def _describe_incomplete_experiments(stack_results: StackResults) -> Iterator[str]:
    """Describe the experiments without a result; those with the same reason share a line."""
    by_reason: dict[str, list[str]] = {}
    retry = ""
    for experiment, observation in stack_results.observations.items():
        if observation.incomplete_reason:
            by_reason.setdefault(observation.incomplete_reason, []).append(
                describe_experiment(experiment)
            )
        elif isinstance(experiment, Patch) and experiment.restarted:
            retry = f"; the other services' results are for {describe_experiment(experiment)}"
    for incomplete_reason, names in by_reason.items():
        note = retry if describe_experiment(Patch()) in names else ""
        yield f"{', '.join(dict.fromkeys(names))}: {incomplete_reason}{note}"


def _describe_suspicious_results(stack_results: StackResults) -> Iterator[str]:
    """Describe suspicious results that no check could confirm as a weakness."""
    for name, profile in stack_results.setup.profiles.items():
        attempts = profile.restart.max_attempts
        if attempts > MAX_TESTED_ATTEMPTS and not profile.restart.window:
            yield (
                f"{name} after {attempts} restarts: with no restart window, its task "
                "is not replaced"
            )
        observation = stack_results.observations.get(Release(name, "good"))
        if (
            observation is None
            or observation.incomplete_reason
            or ("update-stuck", name) in stack_results.findings
        ):
            continue
        effect, release = observation.services[name], f"a good release of {name}"
        if effect.pending and not stack_results.setup.audit_input.is_cluster_known:
            yield f"{release}: {effect.pending}; describe your nodes with --on"
        elif effect.update != "completed":
            yield f"{release}: the update ends in state {effect.update}"
        elif compute_downtime(effect) == INDEFINITE:
            yield f"{release}: the service does not recover"


def _find_unpinned_proposals(
    chosen_proposals: Mapping[Key, Proposal], all_proposals: Mapping[Key, Proposal]
) -> list[Key]:
    """Return the keys of the proposed fixes that need a node pin that no chosen fix provides."""
    unpinned = {
        key[1]
        for key, proposal in all_proposals.items()
        if proposal.pin and key not in chosen_proposals
    }
    return [key for key in chosen_proposals if key[1] in unpinned]


def _find_proposals_to_drop(
    chosen: Mapping[Key, Proposal], original: StackResults, trial: StackResults
) -> Iterator[tuple[Key, str]]:
    """Yield the key of each proposal to drop, with advice for the user.

    Proposals that exhausted the cluster's capacity are dropped first. If there are none, the
    ineffective proposals are dropped.
    """
    before, after = original.findings, trial.findings
    capacity_findings = [
        effect
        for effect in _find_fix_side_effects(original, trial)
        if effect.check in _CAPACITY_CHECKS
    ]
    adding_tasks = {key: proposal for key, proposal in chosen.items() if proposal.needs_capacity}
    suspects = [
        key
        for key in adding_tasks
        if any(finding.service == key[1] for finding in capacity_findings)
    ]
    if capacity_findings and adding_tasks:
        for key in suspects or adding_tasks:
            yield key, f"none: with {chosen[key].description}, {capacity_findings[0].message}"
        return
    baseline = trial.setup.baseline
    for key, proposal in chosen.items():
        if baseline is None or key[1] not in baseline.services:
            yield key, f"none: with {proposal.description}, the service never starts"
        elif incomplete_reason := _find_inconclusive_reason(before[key], original, trial):
            yield (
                key,
                f"{proposal.description} may help, but its test was inconclusive: "
                f"{incomplete_reason}",
            )
        elif key in after and not _is_improvement(after[key], before[key]):
            yield key, f"none: {proposal.description} was tested and does not help"


def _find_inconclusive_reason(
    finding: Finding, original: StackResults, trial: StackResults
) -> str | None:
    """Return the reason why a finding's experiment could not be completed with the fixes applied.

    Return None if the experiment was completed, or was already incomplete without the fixes.
    """
    before, after = (
        stack_results.observations.get(finding.experiment) for stack_results in (original, trial)
    )
    return (
        after.incomplete_reason
        if after and after.incomplete_reason and not (before and before.incomplete_reason)
        else None
    )


def _is_improvement(after: Finding, before: Finding) -> bool:
    return before.is_worse_than(after) or after.seconds < before.seconds


def _find_fix_side_effects(original: StackResults, trial: StackResults) -> list[Finding]:
    """Return the findings that are new or more severe after the proposed fixes were applied."""
    before, examined = original.findings, {None, *original.setup.profiles}
    return [
        finding
        for key, finding in trial.findings.items()
        if finding.service in examined and finding.is_worse_than(before.get(key))
    ]


def _build_tested_fix(
    key: Key,
    proposal: Proposal,
    original: StackResults,
    trial: StackResults,
    override_trial: StackResults,
) -> Fix:
    """Build the `Fix` for a tested proposal.

    `trial` is the result with all changes applied; `override_trial` is the result with only the
    override file, without the manual edits.
    """
    own_changes = combine_proposals([(key[1] or "", proposal)], original.setup.audit_input.version)
    effects = [
        effect for effect in _find_fix_side_effects(original, trial) if effect.service == key[1]
    ]
    costs = [effect.message for effect in effects if effect.check not in _CHECKS_AFFECTED_BY_PINS]
    if proposal.pin is not None:
        costs = (
            [_PINNING_TRADEOFF]
            if any(effect.check in _CHECKS_AFFECTED_BY_PINS for effect in effects)
            else []
        )
    remaining = trial.findings.get(key)
    if remaining is None and key[0] == "broken-release" and key[1]:
        seconds = compute_downtime(trial.observations[Release(key[1], "broken")].services[key[1]])
        if seconds > 0:
            costs.append(f"{key[1]} is down for {format_seconds(seconds)} until the rollback")
    remaining_with_override = (
        override_trial.findings.get(key) if own_changes.by_hand and own_changes.override else None
    )
    return Fix(
        proposal.description,
        own_changes,
        remaining,
        remaining_with_override,
        tuple(dict.fromkeys((*costs, *proposal.tradeoff))),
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
    """Inject common faults into a stack, report its weaknesses, and test fixes for them.

    The experiments cover node failures, rolling maintenance, container exits, and good and broken
    releases. They run in parallel, and no file is written.

    Args:
        source: The path of a stack file, a list of stack files to merge, or the path of a scenario.
        on: The path of a scenario that describes the cluster, images, applications and traffic. By
            default, a cluster that fits the stack is assumed.
        env: Values for the variables in the stack files.
        against: The path of an older stack file. Findings that it also has are not marked as new.
        jobs: The number of worker processes. The default is one per core.
        allow_outside_files: True to follow symbolic links and file references that lead outside the
            project directory.

    Returns:
        The report. Its `findings` are sorted by severity, worst first; each has `severity`
        (`"data"`, `"outage"` or `"blip"`), `check`, `service`, `message` and `cause`. `assumptions`
        lists what the audit assumed, and `unchecked` what it could not check. `to_json()` returns a
        dictionary with the keys `findings`, `assumptions`, `unchecked`, `interrupted` and `runs`.

    Raises:
        ScenarioError: A file is invalid or outside the project, or the swarm refuses the stack.

    Example:
        >>> import pathlib, simswarm
        >>> stack = "{version: '3.9', services: {db: {image: 'postgres:16'}}}"
        >>> _ = pathlib.Path("stack.yml").write_text(stack)
        >>> report = simswarm.audit("stack.yml", jobs=1)
        >>> report.findings[0].message
        'db has no volume for its data, so each new task starts empty'
    """
    files = [Path(source)] if isinstance(source, str | Path) else list(map(Path, source))
    variables = {
        f'env["{name}"]': FlagValue(value, "env", name) for name, value in (env or {}).items()
    }
    where = None if on is None else Path(on)
    read = partial(read_audit_input, allow_outside_files=allow_outside_files)
    audit_input = read(files, where, variables)
    old = None if against is None else read([Path(against)], where, variables, files)
    with create_process_pool(jobs, imports_main=False) as pool:
        report = Auditor(pool).audit(audit_input, old)
        if report.is_interrupted:
            raise KeyboardInterrupt
    return report
