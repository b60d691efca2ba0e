"""Runs an audit: fault injection experiments on a stack, first without and then with fixes.

Invariants:
    I1. The report depends on the input alone, not on the order in which workers finish.
    I2. A fix is reported only after all experiments were run with it.
    I3. After Ctrl-C the report contains the findings so far, and is marked as interrupted.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from simswarm.analysis.audit.acceptance import find_acceptance_reason
from simswarm.analysis.audit.audit_input import AuditInput, read_audit_input
from simswarm.analysis.audit.checks.memory import list_memory_tests, may_run_out_of_memory
from simswarm.analysis.audit.checks.probes import list_probes
from simswarm.analysis.audit.checks.startup import NO_ELIGIBLE_NODE
from simswarm.analysis.audit.checks.weakness import INDEFINITE, compute_downtime
from simswarm.analysis.audit.comparison import AuditedVersion, Comparison, compare_versions
from simswarm.analysis.audit.experiments import (
    MAX_TESTED_ATTEMPTS,
    START_TIMES,
    Baseline,
    Deploy,
    Experiment,
    MemoryTest,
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
from simswarm.analysis.audit.input_options import InputOptions
from simswarm.analysis.audit.inspected_images import add_inspected_images
from simswarm.analysis.audit.jobs import JobRunner, Progress
from simswarm.analysis.audit.limitations import explain_limitation
from simswarm.analysis.audit.observation import Observation
from simswarm.analysis.audit.profiles import (
    build_downsizing_overrides,
    build_profiles,
    find_excluded_services,
    find_likely_one_shots,
    find_oversized_services,
)
from simswarm.analysis.audit.report import (
    Entry,
    Fix,
    Report,
    list_input_assumptions,
    list_routine_assumptions,
    summarize_effects,
)
from simswarm.analysis.audit.stack_origin import find_origin
from simswarm.analysis.audit.stack_selection import (
    Stacks,
    list_stack_arguments,
    select_old_stacks,
    select_stacks,
)
from simswarm.analysis.audit.transition import plan_transition
from simswarm.runner.executor import create_process_pool
from simswarm.scenario.loading.write import format_flow_style
from simswarm.scenario.text.settings import FlagValue

_LOSES_REQUESTS = "deploy-loses-requests"
_CHECKS_AFFECTED_BY_PINS = ("single-node", "patching")
_PINNING_TRADEOFF = "the pinned node is a single point of failure, also during maintenance"
_CAPACITY_CHECKS = ("no-room", "out-of-memory", "update-stuck", "never-starts")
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
    undecided: list[str] = field(default_factory=list)
    """The serious findings that may exist only because of a placeholder, as "not checked" lines."""
    skipped: dict[str, str] = field(default_factory=dict)
    """The services that were left out of the experiments, each with its line in `unchecked`."""

    def add(self, observations: Mapping[Experiment, Observation]) -> None:
        """Add observations, and recompute the findings."""
        self.observations |= observations
        combined = [*self.never_running, *build_findings(self.setup, self.observations)]
        combined.sort(key=lambda finding: finding.order)
        self.findings, self.undecided = {}, []
        missing = self.setup.audit_input.missing
        for finding in combined:
            if finding.service in missing.unchecked_services:
                continue
            variable = missing.find_deciding_variable(finding.check, finding.service)
            if variable is None or explain_limitation(self.setup, finding) is not None:
                self.findings[finding.key] = finding
            elif finding.severity != "blip":
                self.undecided.append(
                    f"{finding.check} for {finding.service}, since it depends on {variable}; "
                    f"{missing.hint}"
                )

    def summarize(self, audit_input: AuditInput) -> AuditedVersion:
        """Return the results for a comparison. `audit_input` includes the skipped services."""
        reasons = (observation.incomplete_reason for observation in self.observations.values())
        return AuditedVersion(
            audit_input,
            self.setup,
            self.findings,
            self.unchecked,
            self.skipped,
            has_gaps=any(reasons),
        )


class Auditor:
    """Runs the experiments of one audit on a pool of worker processes."""

    def __init__(
        self,
        pool: Executor,
        progress: Progress | None = None,
        on_findings: Callable[[Sequence[Entry]], None] | None = None,
    ) -> None:
        """Prepare an audit.

        Args:
            pool: The workers that run the experiments.
            progress: Called after each run.
            on_findings: Called with the findings before fixes are tested, which takes about as long
                as finding them. It isn't called if there is no fix to propose.
        """
        self._jobs = JobRunner(pool, progress)
        self._on_findings = on_findings

    def audit(self, audit_input: AuditInput, against: AuditInput | None = None) -> Report:
        """Audit a stack, and return the report.

        Args:
            audit_input: The stack and its cluster.
            against: An older version of the stack, over which the stack is deployed. Risks that it
                also has are not marked as new.

        Raises:
            ScenarioError: The swarm refuses to deploy a stack.
        """
        original, comparison = _select_services(audit_input), None
        setup = original.setup
        fixes: dict[Key, Fix] = {}
        advice: dict[Key, str] = {}
        proposed: dict[Key, Proposal] = {}
        chosen = combine_proposals((), audit_input.version)

        def list_entries() -> list[Entry]:
            compared = comparison or Comparison(original.findings)
            findings = compared.merge_findings()
            return [
                Entry(
                    finding,
                    fixes.get(key),
                    advice.get(key, ""),
                    find_acceptance_reason(
                        finding, findings.values(), audit_input.acceptance_rules
                    ),
                    is_new=key not in compared.known,
                    is_actionable=not (key in proposed and proposed[key].is_limitation),
                )
                for key, finding in findings.items()
            ]

        is_interrupted = False
        try:
            self._run_all_experiments(original, "experiments", vary_start_times=True)
            if against is not None:
                comparison = self._compare(against, audit_input, original, setup)
                original.findings = dict(comparison.findings)
                original.unchecked = list(comparison.unchecked)
            proposed = build_proposals(
                replace(setup, baseline=original.setup.baseline), list(original.findings.values())
            )
            if comparison is not None:
                proposed = comparison.replace_proposals(proposed)
            if self._on_findings and any(proposal.keys for proposal in proposed.values()):
                self._on_findings(list_entries())
            fixes, advice, chosen = self._test_proposed_fixes(setup, original, proposed)
        except KeyboardInterrupt:
            is_interrupted = True
        return Report(
            name=audit_input.name,
            profiles=setup.profiles,
            entries=tuple(list_entries()),
            input_assumptions=tuple(
                list_input_assumptions(setup, find_excluded_services(audit_input))
            ),
            routine_assumptions=tuple(list_routine_assumptions(setup)),
            unchecked=(
                *original.unchecked,
                *original.undecided,
                *_describe_incomplete_experiments(original),
                *_describe_suspicious_results(original),
            ),
            effects=summarize_effects(original.setup, original.observations),
            changes=chosen,
            origins=audit_input.origins,
            runs=len(self._jobs.observations),
            is_interrupted=is_interrupted,
            caveats=(
                *audit_input.missing.list_caveats(setup.profiles),
                *(() if comparison is None else comparison.caveats),
            ),
        )

    def _compare(
        self, against: AuditInput, audit_input: AuditInput, results: StackResults, selected: Setup
    ) -> Comparison:
        """Audit the old stack, deploy the new stack over it, and compare the findings.

        Unlike `results`, `selected` includes the services of the new stack that never start.
        """
        old_results = self._run_all_experiments(_select_services(against), "the old stack")
        old, new = old_results.summarize(against), results.summarize(audit_input)
        audited = selected.profiles.keys() - audit_input.missing.unchecked_services.keys()
        transition = plan_transition(against, audit_input, old.checked_services, audited)
        if transition is None:
            return compare_versions(old, new, None)
        self._jobs.phase, job = describe_experiment(Deploy()), transition.build_job()
        self._jobs.run([job])
        return compare_versions(old, new, (transition, self._jobs.observations[job]))

    # ── experiments ──────────────────────────────────────────────────────────────────────────

    def _run_all_experiments(
        self, stack_results: StackResults, phase_name: str, *, vary_start_times: bool = False
    ) -> StackResults:
        """Run all experiments on one version of the stack.

        With `vary_start_times`, releases that lose requests are repeated with other start-up times.
        """
        self._jobs.phase = phase_name
        if not self._observe_baseline(stack_results):
            return stack_results
        self._run_experiments(stack_results, stack_results.setup.list_experiments())
        more: list[Experiment] = [*list_probes(stack_results.setup)]
        if may_run_out_of_memory(stack_results.setup):
            self._run_experiments(stack_results, [MemoryTest()])
            more += list_memory_tests(stack_results.setup, stack_results.observations[MemoryTest()])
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
            lines = {
                name: f"{name}, since it never runs: {why}{hint}" for name, why in failing.items()
            }
            stack_results.skipped |= lines
            stack_results.unchecked += lines.values()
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
        jobs = {experiment: stack_results.setup.build_job(experiment) for experiment in experiments}
        finished = self._jobs.observations
        try:
            self._jobs.run(jobs.values())
        finally:
            stack_results.add(
                {experiment: finished[job] for experiment, job in jobs.items() if job in finished}
            )

    # ── fixes ────────────────────────────────────────────────────────────────────────────────

    def _test_proposed_fixes(
        self, setup: Setup, original: StackResults, proposed: Mapping[Key, Proposal]
    ) -> tuple[dict[Key, Fix], dict[Key, str], Changes]:
        """Test all proposed fixes together, and drop the fixes that are harmful or ineffective.

        Returns:
            The fixes, advice for the other findings, and the combined changes of the fixes.
        """
        before, rules = original.findings, setup.audit_input.acceptance_rules
        advice = {
            key: proposal.description for key, proposal in proposed.items() if not proposal.keys
        }
        chosen = {
            key: proposal
            for key, proposal in proposed.items()
            if proposal.keys and not find_acceptance_reason(before[key], before.values(), rules)
        }
        while True:
            for key in _find_unpinned_proposals(chosen, proposed):
                advice[key] = f"{chosen.pop(key).description}; {UNSAFE}"
            if not chosen:
                return {}, advice, combine_proposals((), setup.audit_input.version)
            combined = combine_proposals(
                ((key[1] or "", proposal) for key, proposal in chosen.items()),
                setup.audit_input.version,
                setup.audit_input.origins,
            )
            trial = self._run_trial(setup, combined.complete, combined.labels, combined.version)
            if withdrawn := dict(_find_proposals_to_drop(chosen, original, trial)):
                for key, reason in withdrawn.items():
                    if (fallback := chosen.pop(key).fallback) is not None:
                        chosen[key] = fallback
                    else:
                        advice[key] = reason
                continue
            override_trial = trial
            if combined.by_hand and combined.override:
                reported = [
                    before[key].experiment
                    for key, proposal in chosen.items()
                    if _is_partly_manual(key, proposal, setup.audit_input.version)
                ]
                override_trial = self._run_override_trial(setup, combined, reported)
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

    def _run_override_trial(
        self, setup: Setup, changes: Changes, experiments: Sequence[Experiment]
    ) -> StackResults:
        """Repeat experiments with only the override file applied, without the manual edits."""
        keys, labels, version = changes.override, changes.labels, setup.audit_input.version
        releases = [experiment for experiment in experiments if isinstance(experiment, Release)]
        if len(releases) < len(experiments):
            # Which node failure is the worst depends on the placement, so all must be repeated.
            return self._run_trial(setup, keys, labels, version)
        changed = _build_experiment_setup(setup.audit_input.with_override(keys, labels, version))
        trial = StackResults(changed)
        if releases and self._observe_baseline(trial):
            running = trial.setup.profiles
            self._run_experiments(trial, (item for item in releases if item.service in running))
        return trial


def _select_services(audit_input: AuditInput) -> StackResults:
    """Choose the services to audit, and list the skipped ones as "not checked".

    Services that the user has declared as not long-running are excluded without such an entry.
    """
    audit_input = audit_input.without_services(find_excluded_services(audit_input))
    skipped = {
        name: f"{reason}; list it under x-simswarm.audit.one_shot, or write [] there to audit it"
        for name, reason in find_likely_one_shots(audit_input).items()
    }
    oversized, reduced = (
        find_oversized_services(audit_input),
        build_downsizing_overrides(audit_input),
    )
    if reduced:
        audit_input = audit_input.with_override(reduced, {}, audit_input.version)
    skipped |= find_oversized_services(audit_input)
    missing = audit_input.missing
    unchecked = list(missing.describe_unchecked({s.name for s in audit_input.scenario.services}))
    lines = {
        name: f"{name}, since it {reason}"
        for name, reason in skipped.items()
        if name not in missing.unchecked_services
    }
    unchecked += lines.values()
    unchecked += [
        f"{name} as written, since it {oversized[name]}. "
        f"Its results are for {format_flow_style(keys)}"
        for name, keys in reduced.items()
        if name not in skipped
    ]
    setup = _build_experiment_setup(audit_input.without_services(skipped))
    return StackResults(setup, unchecked=unchecked, skipped=lines)


def _build_experiment_setup(audit_input: AuditInput) -> Setup:
    return Setup(audit_input, build_profiles(audit_input))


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
        if effect.pending and not stack_results.setup.audit_input.has_known_capacity(profile.spec):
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


def _is_partly_manual(key: Key, proposal: Proposal, version: str | None) -> bool:
    """Return True if a proposal has both keys for the override file and edits to make by hand."""
    changes = combine_proposals([(key[1] or "", proposal)], version)
    return bool(changes.by_hand and changes.override)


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
    origin = find_origin(original.setup.audit_input.origins, key[1])
    own_changes = combine_proposals([(key[1] or "", proposal)], origin.version)
    effects = [
        effect for effect in _find_fix_side_effects(original, trial) if effect.service == key[1]
    ]
    costs = [effect.message for effect in effects if effect.check not in _CHECKS_AFFECTED_BY_PINS]
    if key[0] == "two-writers":
        costs = []  # The old task merely hid these findings, at the risk of damaging the data.
    elif proposal.pin is not None:
        costs = (
            [_PINNING_TRADEOFF]
            if any(effect.check in _CHECKS_AFFECTED_BY_PINS for effect in effects)
            else []
        )
    remaining = trial.findings.get(key)
    if key[0] == "broken-release" and key[1]:
        seconds = compute_downtime(trial.observations[Release(key[1], "broken")].services[key[1]])
        if seconds > 0:
            costs.append("a broken release still causes a short downtime")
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
    source: Stacks,
    *,
    on: str | Path | None = None,
    nodes: int | None = None,
    env: Mapping[str, str] | None = None,
    against: Stacks | None = None,
    jobs: int | None = None,
    allow_outside_files: bool = False,
    inspect_images: bool = False,
) -> Report:
    """Inject common faults into a stack, report its weaknesses, and test fixes for them.

    The experiments cover node failures, rolling maintenance, container exits, and good and broken
    releases. They run in parallel, and no file is written.

    Args:
        source: The path of a stack file, a list of stack files to merge, or the path of a scenario.
            For several stacks on one swarm, a directory, or a mapping from the name of each stack
            to its file or files. Their services are then named `STACK_service`.
        on: The path of a scenario that describes the cluster, images, applications and traffic. By
            default, a cluster that fits the stack is assumed.
        nodes: The number of nodes, if no scenario describes the cluster. One or two nodes have one
            manager, and more nodes have three.
        env: Values for the variables in the stack files. Unset variables get placeholders.
        against: The older version, in one of the forms of `source`.
            Findings that it also has are not marked as new.
        jobs: The number of worker processes. The default is one per core.
        allow_outside_files: True to follow symbolic links and file references that lead outside the
            project directory.
        inspect_images: True to read volumes, health checks and stop signals from the images on the
            local Docker engine. No image is pulled or run.

    Returns:
        The report. Its `findings` are sorted by severity, worst first; each has `severity`
        (`"data"`, `"outage"` or `"blip"`), `check`, `service`, `message` and `cause`. `assumptions`
        lists what the audit assumed, and `unchecked` what it could not check. `to_json()` returns a
        dictionary with the keys `findings`, `assumptions`, `unchecked`, `interrupted` and `runs`.

    Raises:
        ScenarioError: A file is invalid or outside the project, or the swarm refuses the stack.
        Unavailable: `inspect_images` is True, and the Docker engine doesn't respond.

    Example:
        >>> import pathlib, simswarm
        >>> stack = "{version: '3.9', services: {db: {image: 'postgres:16'}}}"
        >>> _ = pathlib.Path("stack.yml").write_text(stack)
        >>> report = simswarm.audit("stack.yml", jobs=1)
        >>> report.findings[0].message
        'db has no volume for its data, so each new task starts empty'
    """
    variables = {
        f'env["{name}"]': FlagValue(value, "env", name) for name, value in (env or {}).items()
    }
    options = InputOptions(
        on=None if on is None else Path(on),
        nodes=nodes,
        variables=variables,
        allow_outside_files=allow_outside_files,
    )
    stacks, old = select_stacks(list_stack_arguments(source), options, warnings.warn), None
    audit_input = read_audit_input(stacks, options)
    if against is not None:
        older = select_old_stacks(list_stack_arguments(against), stacks, options, warnings.warn)
        old = read_audit_input(older, options, stacks)
    if inspect_images:
        audit_input = add_inspected_images(audit_input)
        old = None if old is None else add_inspected_images(old)
    with create_process_pool(jobs, imports_main=False) as pool:
        report = Auditor(pool).audit(audit_input, old)
        if report.is_interrupted:
            raise KeyboardInterrupt
    return report
