"""Compares the audit of a stack with that of its older version, for `--against`.

A finding is new if the old version of its service didn't have its causes, or only with a lower
severity. What the deploy from the old version to the new one causes is always new. A new finding is
not a limitation if undoing the change to its service is a safe fix.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from simswarm.audits.checks.acceptance import find_inherited_rules
from simswarm.audits.checks.context import Context
from simswarm.audits.checks.deploy import (
    Review,
    check_deploy,
    describe_moved_mounts,
    find_moved_mount,
    is_placement_certain,
    is_refusal_certain,
    list_reviews,
)
from simswarm.audits.checks.findings import Finding, Key, build_finding
from simswarm.audits.checks.host_names import check_lost_hosts, describe_new_hosts
from simswarm.audits.checks.lost_routes import check_lost_routes
from simswarm.audits.checks.upgrades import find_version_change
from simswarm.audits.experiments.kinds import Deploy, describe_experiment
from simswarm.audits.experiments.observation import Observation
from simswarm.audits.experiments.transition import Change, Transition, pair_services
from simswarm.audits.experiments.weakness import UPDATE_KEY
from simswarm.audits.fixes.proposal import Proposal
from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.inputs.constraint_mistakes import find_constraint_mistake
from simswarm.audits.inputs.declarations import AcceptanceRule
from simswarm.audits.inputs.own_names import (
    name_own_objects,
    name_volumes_of_renamed_stacks,
)
from simswarm.audits.results import StackResults
from simswarm.audits.services.data_changes import find_abandoned_directories
from simswarm.audits.services.profiles import build_profiles
from simswarm.docker.compose.model import NetworkConfig
from simswarm.swarm.model.specs import Replicated

_DEPLOY = describe_experiment(Deploy())
_RENEW_ACCEPTANCE = "; the old acceptance covers this deploy only if you change its reason"
_UNDO = "undo the change to this service, which didn't have this risk before, or accept the finding"
_FIXED_WITH_LESS_REDUNDANCY = (
    "moving-address",
    "needs-manager",
    "never-starts",
    "no-room",
    "out-of-memory",
    "update-stuck",
)
"""The checks for outages whose fix may be a pin, fewer replicas or `order: stop-first`."""


@dataclass(frozen=True)
class Comparison:
    """The findings of a stack, classified by whether its older version had them too."""

    findings: Mapping[Key, Finding]
    """The findings of the stack itself."""
    known: frozenset[Key] = frozenset()
    """The keys of the findings that are not new."""
    deploy_findings: Mapping[Key, Finding] = field(default_factory=dict)
    """The findings of the deploy. Each replaces the stack's own finding with the same key."""
    advice: Mapping[Key, str] = field(default_factory=dict)
    """The advice for each finding of the deploy."""
    caveats: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()
    """The "not checked" lines, except for the skipped services that haven't changed."""
    inherited_rules: Mapping[Key, Sequence[AcceptanceRule]] = field(default_factory=dict)
    """For each finding of the deploy, the acceptances that predate it and so don't apply."""
    regressions: frozenset[Key] = frozenset()
    """The keys of the new findings that undoing the change to their service safely removes."""
    lasting: frozenset[Key] = frozenset()
    """The keys of the deploy's data findings that replace a new finding of the stack itself."""
    reviews: tuple[Review, ...] = ()

    def select_rules(self, key: Key, rules: Sequence[AcceptanceRule]) -> list[AcceptanceRule]:
        """Return the rules that can accept a finding."""
        return [rule for rule in rules if rule not in self.inherited_rules.get(key, ())]

    def merge_findings(self) -> dict[Key, Finding]:
        """Return one finding per check and service, the worst first."""
        findings = {**self.findings, **self.deploy_findings}
        for key in self.lasting:
            # One acceptance covers both findings, so the reader must see both.
            cause = f"{findings[key].cause}; and after this deploy, {self.findings[key].message}"
            findings[key] = replace(findings[key], cause=cause)
        return dict(sorted(findings.items(), key=lambda item: item[1].order))

    def replace_proposals(self, proposals: Mapping[Key, Proposal]) -> dict[Key, Proposal]:
        """Return the proposals, with advice for the deploy's findings and for new limitations."""
        pins = [proposals[key].pin for key in self.advice if key in proposals]
        result = dict(proposals)
        for key, proposal in proposals.items():
            # Services that share data are pinned together, or not at all. The proposal keeps its
            # `pin`, which withholds the changes that depend on it.
            if proposal.pin is not None and proposal.pin in pins:
                result[key] = replace(proposal, keys={})
            elif proposal.is_limitation and key in self.regressions:
                result[key] = Proposal(_UNDO)
        for key, text in self.advice.items():
            if key in self.lasting:
                text += f"; if you keep the change: {proposals[key].description}"
            result[key] = Proposal(text, pin=proposals[key].pin if key in proposals else None)
        return result


def compare_versions(
    old: StackResults, new: StackResults, deploy: tuple[Transition, Observation] | None
) -> Comparison:
    """Compare two versions of a stack.

    Args:
        old: The version given with `--against`.
        new: The audited version.
        deploy: The deploy from `old` to `new` and its result, or None if it changes nothing.
    """
    findings, known = _match_findings(old, new)
    unchanged = _find_unchanged_skipped_services(old, new)
    caveats = [*_describe_stopped_services(old, new), *_describe_closed_ports(old, new)]
    caveats += (*_describe_changed_networks(old, new), *_describe_gaps(old, new))
    if unchanged:
        caveats.append(f"not checked, but unchanged: {', '.join(unchanged)}")
    unchecked = [line for line in new.unchecked if line not in unchanged.values()]
    unchecked += _list_unchecked_deploys(old, new, () if deploy is None else deploy[0].changes)
    deploy_findings: dict[Key, Finding] = {}
    advice: dict[Key, str] = {}
    inherited: dict[Key, list[AcceptanceRule]] = {}
    if deploy is not None:
        transition, observation = deploy
        context = Context(transition.new, {Deploy(): observation}, Deploy())
        lost_hosts, untested = check_lost_hosts(old.audit_input, new.audit_input, transition)
        lost_routes, unclear = check_lost_routes(old.audit_input, new.audit_input, transition)
        lost_hosts += lost_routes
        untested += unclear
        for found in (*check_deploy(transition, observation, new.checked_services), *lost_hosts):
            service = found.service
            weakness = found.weakness
            key = weakness.check, service
            if key in known and weakness.keys == UPDATE_KEY:
                continue  # Every update of the old version got stuck too.
            if found in lost_hosts:
                scenario = transition.build_call_scenario(service, weakness.subjects[0])
            else:
                scenario = transition.build_scenario(found.images)
            finding = build_finding(context, service, weakness, scenario)
            change = transition.changes.get(service)
            inherited[key] = find_inherited_rules(
                finding,
                new.audit_input.acceptance_rules,
                service if change is None else change.before.name,
                old.audit_input.acceptance_rules,
            )
            deploy_findings.setdefault(key, finding)
            advice.setdefault(key, found.advice + (_RENEW_ACCEPTANCE if inherited[key] else ""))
        caveats += (*transition.assumptions, *describe_moved_mounts(transition))
        caveats += describe_new_hosts(old.audit_input, new.audit_input, transition)
        unchecked += (*untested, *_describe_unclear_results(transition, observation))
    return Comparison(
        findings,
        frozenset(known - deploy_findings.keys()),
        deploy_findings,
        advice,
        tuple(dict.fromkeys(caveats)),
        tuple(unchecked),
        inherited,
        frozenset(_find_regressions(old, new) - known),
        frozenset(
            key
            for key in deploy_findings.keys() - known
            if key in findings and findings[key].severity == "data"
        ),
        () if deploy is None else tuple(list_reviews(deploy[0])),
    )


def _match_findings(old: StackResults, new: StackResults) -> tuple[dict[Key, Finding], set[Key]]:
    """Return the findings, each with a new cause if it has one, and the keys of the others."""
    changes = pair_services(old.setup.profiles, new.setup.profiles)
    findings = {}
    known = set()
    for key, finding in new.findings.items():
        change = changes.get(finding.service or "")
        before = _list_findings(old, finding.service if change is None else change.before.name)
        candidates = (
            candidate
            for candidate in (finding, *finding.alternatives)
            if candidate.severity == finding.severity and _has_new_cause(candidate, before)
        )
        if (newest := next(candidates, None)) is None:
            known.add(key)
        findings[key] = newest or finding
    return findings, known


def _list_findings(results: StackResults, service: str | None) -> list[Finding]:
    """Return the findings of a service, and their alternatives."""
    own = (finding for finding in results.findings.values() if finding.service == service)
    return [item for finding in own for item in (finding, *finding.alternatives)]


def _has_new_cause(finding: Finding, earlier: Iterable[Finding]) -> bool:
    known = [cause for old in earlier if not finding.is_worse_than(old) for cause in old.causes]
    return not all(any(old.includes(cause) for old in known) for cause in finding.causes)


def _find_regressions(old: StackResults, new: StackResults) -> set[Key]:
    """Return the keys of the findings that undoing the change to their service safely removes."""
    changes = pair_services(old.setup.profiles, new.setup.profiles)
    regressions = set()
    for key, finding in new.findings.items():
        change = changes.get(finding.service or "")
        if change is None or change.before.name not in old.checked_services:
            continue
        if change.before.spec == change.after.spec or change.adds_data:
            continue
        if not finding.is_worse_than(old.findings.get((finding.check, change.before.name))):
            continue
        # A service is pinned together with its quorum, and with the writers of the data it reads.
        related = [
            other
            for other in changes.values()
            if other is change
            or other.after.name in change.after.quorum
            or set(other.after.storage.local) & set(change.after.storage.read)
        ]
        resolved = (item for other in related for item in _list_resolved_findings(old, new, other))
        if not any(_outweighs(item, finding) for item in resolved):
            regressions.add(key)
    return regressions


def _list_resolved_findings(old: StackResults, new: StackResults, change: Change) -> list[Finding]:
    """Return the old findings of a service with a cause that is gone, or has become less severe."""
    remaining = _list_findings(new, change.after.name)
    earlier = _list_findings(old, change.before.name)
    return [finding for finding in earlier if _has_new_cause(finding, remaining)]


def _outweighs(resolved: Finding, finding: Finding) -> bool:
    """Return True if a new finding may be the price of resolving an old one."""
    return resolved.is_worse_than(finding) or resolved.check in _FIXED_WITH_LESS_REDUNDANCY


# ── what could not be compared ───────────────────────────────────────────────────────────────


def _find_unchanged_skipped_services(old: StackResults, new: StackResults) -> dict[str, str]:
    """Return the entries of `new.skipped` that the old stack has too, with the same spec."""
    before = {spec.name: spec for spec in old.audit_input.scenario.services}
    return {
        spec.name: new.skipped[spec.name]
        for spec in new.audit_input.scenario.services
        if spec.name in new.skipped and spec.name in old.skipped and spec == before[spec.name]
    }


def _list_newly_audited_services(old: StackResults, new: StackResults) -> list[str]:
    """Return the audited services that the old stack has too, but that weren't audited there."""
    skipped = {spec.name for spec in old.audit_input.scenario.services} - {*old.checked_services}
    return [name for name in new.checked_services if name in skipped]


def _describe_stopped_services(old: StackResults, new: StackResults) -> Iterator[str]:
    """Name the services that no longer run. They have no findings, so they would pass unnoticed."""
    ran = [spec.name for spec in old.audit_input.scenario.services if spec.mode != Replicated(0)]
    modes = {spec.name: spec.mode for spec in new.audit_input.scenario.services}
    if stopped := [name for name in ran if modes.get(name) == Replicated(0)]:
        yield f"this deploy scales to 0 replicas: {', '.join(stopped)}"
    changes = pair_services(old.setup.profiles, new.setup.profiles)
    renames = {change.before.name: f" (renamed to {name})" for name, change in changes.items()}
    if removed := [name + renames.get(name, "") for name in ran if name not in modes]:
        yield f"no longer in the stack: {', '.join(removed)}"


def _describe_closed_ports(old: StackResults, new: StackResults) -> Iterator[str]:
    """Name the ports that no service publishes any more. No request is sent to them to fail."""
    before, after = (_list_published_ports(version.audit_input) for version in (old, new))
    if closed := [f"{port} ({name})" for port, name in before.items() if port not in after]:
        yield f"this deploy stops publishing: {', '.join(closed)}"


def _describe_changed_networks(old: StackResults, new: StackResults) -> Iterator[str]:
    """Name the networks with other options, which `docker stack deploy` silently ignores."""
    before, after = (_list_own_networks(version.audit_input) for version in (old, new))
    if changed := [name for name, network in after.items() if before.get(name, network) != network]:
        yield f"Docker keeps the old options of an existing network: {', '.join(changed)}"


def _list_own_networks(audit_input: AuditInput) -> dict[str, NetworkConfig]:
    """Return the networks that the stacks create, by their `name` or else their key."""
    return {
        network.name or (f"{stack.name}_{key}" if stack.name else key): network
        for stack in audit_input.scenario.stack
        for key, network in stack.config.networks
        if not network.external
    }


def _list_published_ports(audit_input: AuditInput) -> dict[str, str]:
    """Map each published port, such as `80/tcp`, to its service."""
    ports = {}
    for spec in audit_input.scenario.services:
        for port in spec.endpoint.ports if spec.endpoint else ():
            number = port.published or f"a dynamic port for {spec.name}:{port.target}"
            ports[f"{number}/{port.protocol}"] = spec.name
    return ports


def _describe_gaps(old: StackResults, new: StackResults) -> Iterator[str]:
    if skipped := _list_newly_audited_services(old, new):
        yield f"all findings count as new for {', '.join(skipped)}: not audited in the old stack"
    if old.has_gaps and not new.has_gaps:
        yield "some experiments on the old stack gave no result, so old risks may count as new"


def _list_unchecked_deploys(
    old: StackResults, new: StackResults, simulated: Collection[str]
) -> Iterator[str]:
    """Yield the services whose data is at risk, but whose deploy is not among the `simulated`."""
    # A service that never ran on the real cluster has written no data.
    never_ran = {service for check, service in old.findings if check == "never-starts"}
    # A mistake in a constraint may be recent, and the data older.
    specs = old.audit_input.scenario.services
    never_ran -= {spec.name for spec in specs if find_constraint_mistake(spec)}
    # A node that is absent now may have run the service before.
    old_profiles = build_profiles(old.audit_input)
    never_ran -= {name for name, profile in old_profiles.items() if profile.absent_nodes}
    versions = name_own_objects(*name_volumes_of_renamed_stacks(old.audit_input, new.audit_input))
    changes = pair_services(build_profiles(versions.old), build_profiles(versions.new))
    for name, change in changes.items():
        if name in simulated or change.before.name in never_ran:
            continue
        if risk := _describe_risk_to_data(change):
            version = "new" if change.before.name in old.checked_services else "old"
            profile = change.after if version == "new" else change.before
            reason = "has 0 replicas" if profile.spec.mode == Replicated(0) else "was not audited"
            yield (
                f"whether {name} keeps its data in {_DEPLOY}: {risk}, "
                f"and its {version} version {reason}"
            )


def _describe_risk_to_data(change: Change) -> str:
    """Return the part of a change that may separate a service from its data, or "" if none does."""
    before, after = change.before, change.after
    if versions := find_version_change(change):
        return f"it changes from version {versions.old} to {versions.new}"
    old_data = before.storage.data
    new_data = after.storage.data
    if find_abandoned_directories(old_data, new_data) or find_moved_mount(change):
        return "its storage changes"
    if change.may_move_from_data:
        return "its constraints change"
    if change.leaves_old_server_running:
        return f"it replaces {before.name}"
    return ""


def _describe_unclear_results(transition: Transition, observation: Observation) -> Iterator[str]:
    if error := observation.refusal:
        if not is_refusal_certain(transition, error):
            yield f"{_DEPLOY}, since a file is missing: {error}"
        return
    if observation.incomplete_reason:
        yield f"{_DEPLOY}: {observation.incomplete_reason}"
        return
    for name, effect in observation.services.items():
        change = transition.changes.get(name)
        if change is None or change.before.spec == change.after.spec:
            continue
        if effect.pending and not is_placement_certain(transition, change.after):
            yield f"{_DEPLOY}: {name}: {effect.pending}; describe your nodes with --on"
        elif effect.pending or effect.is_unallocated:
            # The stuck update may be known or accepted, and then fails nothing by itself.
            if risk := _describe_risk_to_data(change):
                yield f"whether {name} keeps its data in {_DEPLOY}: {risk}, and its update is stuck"
        elif effect.update not in ("", "completed"):
            yield f"{_DEPLOY}: the update of {name} ends in state {effect.update}"
