"""Finds what a scenario's faults have spared with every seed, so that a pass hasn't tested it.

A fault on a named or drawn node hits the leader or a single replica only by chance. If an
expectation names what it has spared, that is a gap, which further seeds must close. A target such
as `followers` or `running(db)` states what it is meant to hit, and so leaves no gap.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from simswarm.report.facts.quorum import find_lost_roles
from simswarm.runner.expectations.request_subjects import (
    list_needed_by_limit,
    list_needed_by_service,
)
from simswarm.runner.results.run import Run
from simswarm.runner.results.schema import Spared
from simswarm.runner.verdict.premises import UnmetPremise, format_event_name
from simswarm.scenario.grammar.cel import Condition
from simswarm.scenario.grammar.targets import Group, LabelSelector, Named, Random, Target
from simswarm.scenario.model import Cluster, Event, Scenario, actions
from simswarm.scenario.model import expect as model
from simswarm.scenario.model.traffic import list_flow_names
from simswarm.scenario.programs.inference import infer_applications


class FaultCoverage(NamedTuple):
    """The managers and single replicas that the faults of one run have hit."""

    lost_roles: frozenset[str]
    """The Raft roles of the managers that were lost."""
    hit_replicas: frozenset[str]
    """The services whose only replica a fault has hit."""
    missed_replicas: Mapping[str, frozenset[str]]
    """The services whose only replica ran elsewhere, with the affected nodes that would suit it."""


class Gap(NamedTuple):
    """The leader or a single replica that an event could have hit, but did with no seed."""

    event: int
    """The index of the event."""
    service: str | None
    """The service of the replica, or None for the leader."""

    @property
    def subject(self) -> str:
        """A description of the spared target, for messages."""
        return "the leader" if self.service is None else f"the only replica of {self.service}"


def measure_coverage(run: Run) -> FaultCoverage:
    """Return what the faults of a finished run have hit."""
    roles = frozenset(find_lost_roles(run._records))
    return FaultCoverage(roles, run._hit_replicas, run._missed_replicas)


def find_spared(seeds: Sequence[FaultCoverage]) -> Spared | None:
    """Return what a fault could have hit but did with no seed, or None if there is nothing."""
    roles = {role for seed in seeds for role in seed.lost_roles}
    hit = {name for seed in seeds for name in seed.hit_replicas}
    missed = {name for seed in seeds for name in seed.missed_replicas}
    return _build_spared(bool(roles) and "leader" not in roles, missed - hit)


def find_spared_and_unnamed(scenario: Scenario, seeds: Sequence[FaultCoverage]) -> Spared | None:
    """Return the part of `find_spared` that no expectation names, and which is only advice."""
    if (spared := find_spared(seeds)) is None:
        return None
    unnamed = set(spared["services"]) - _select_named_services(scenario, spared["services"])
    return _build_spared(spared["leader"] and not _names_leader(scenario), unnamed)


def _build_spared(leader: bool, services: Collection[str]) -> Spared | None:
    return Spared(leader=leader, services=sorted(services)) if leader or services else None


# ── gaps ─────────────────────────────────────────────────────────────────────────────────────


def find_gaps(scenario: Scenario, seeds: Sequence[FaultCoverage]) -> list[Gap]:
    """Return what an expectation asks about, but the faults have spared by chance with all seeds.

    Args:
        scenario: The scenario as written.
        seeds: The coverage of the seeds from 1 on.
    """
    if (spared := find_spared(seeds)) is None:
        return []
    events = {number: event for number, event in enumerate(scenario.events) if not event.may_fail}
    gaps = []
    # Every recovery needs the leader, so each expectation depends on it.
    if spared["leader"]:
        numbers = (n for n in events if _may_yet_hit_leader(events[n], scenario, len(seeds)))
        gaps += [Gap(number, None) for number in numbers][:1]
    for service in sorted(_select_named_services(scenario, spared["services"])):
        nodes = {node for seed in seeds for node in seed.missed_replicas.get(service, ())}
        numbers = (n for n in events if _may_hit(events[n], nodes, scenario.cluster))
        gaps += [Gap(number, service) for number in numbers][:1]
    return gaps


def describe_gap(gap: Gap, scenario: Scenario, seed_count: int) -> UnmetPremise:
    """Return the unmet premise for a gap that no seed has closed."""
    event = scenario.events[gap.event]
    target = "leader" if gap.service is None else f"running({gap.service})"
    message = f"it spared {gap.subject} with all {seed_count} seeds; add `{target}` to its targets"
    return UnmetPremise(
        format_event_name(event, gap.event), "target", message, gap.event, event.line
    )


def _may_yet_hit_leader(event: Event, scenario: Scenario, seed_count: int) -> bool:
    cluster = scenario.cluster
    # The seeds let the managers lead in turn, so a named one has had its chance after one round.
    has_other_leaders = cluster.leader is None and seed_count < cluster.managers
    return any(
        _may_select(target, cluster.manager_names, cluster)
        for target in _list_fault_targets(event, cluster)
        if has_other_leaders or isinstance(target, Random)
    )


def _may_hit(event: Event, nodes: Collection[str], cluster: Cluster) -> bool:
    return any(
        _may_select(target, nodes, cluster) for target in _list_fault_targets(event, cluster)
    )


def _may_select(target: Target, nodes: Collection[str], cluster: Cluster) -> bool:
    """Return True if a target may select one of these nodes, whatever runs or leads there."""
    match target:
        case Named(name):
            # A rack, or a machine that joins later, isn't among the cluster's nodes.
            return name in nodes or name not in (*cluster.manager_names, *cluster.worker_names)
        case LabelSelector() | Random(of=Group.ALL):
            return True
        case Random(of=Group.WORKERS):
            return any(node not in cluster.manager_names for node in nodes)
        case Random(of=Group.MANAGERS):
            return any(node in cluster.manager_names for node in nodes)
        case Random(of=among):
            return _may_select(among, nodes, cluster)
    return False


def _list_fault_targets(event: Event, cluster: Cluster) -> list[Target]:
    """Return the names, labels and draws by which an event selects nodes to break or drain."""
    if isinstance(event.action, actions.Docker):
        words = event.action.command.replace("=", " ").split()
        names = {cluster.nodes_by_hostname.get(word, word) for word in words}
        machines = (*cluster.manager_names, *cluster.worker_names)
        return [Named(name) for name in machines if name in names and "drain" in words]
    takes_nodes_away = event.action.properties.is_fault or event.verb in ("drain", "patch")
    return list(_flatten_targets(dict(event.action).values())) if takes_nodes_away else []


def _flatten_targets(values: Iterable[object]) -> Iterator[Target]:
    for value in values:
        if isinstance(value, Named | LabelSelector | Random):
            yield value
        elif isinstance(value, tuple):
            yield from _flatten_targets(value)


# ── what the expectations name ───────────────────────────────────────────────────────────────


def _names_leader(scenario: Scenario) -> bool:
    return any(
        isinstance(entry.check, model.LeaderElected | model.Raft)
        or any(path[0] == "raft" for path in _list_paths(entry.check))
        for entry in scenario.expect
    )


def _select_named_services(scenario: Scenario, services: Collection[str]) -> set[str]:
    """Return those of the services that an expectation names, or that its requests need."""
    if not services:
        return set()
    inferred = infer_applications(scenario)
    flows = dict(zip(list_flow_names(scenario.traffic), inferred.flows, strict=True))
    named: set[str] = set()
    for entry in scenario.expect:
        match entry.check:
            case model.Converged(service=names):
                named.update(names or services)
            case model.Availability() as limit:
                named.update(list_needed_by_limit(limit, flows, inferred))
            case model.DataKept() | model.UpdateReaches() as check:
                named.add(check.service)
            case model.Running() | model.Spread() | model.Placement() as check:
                named.add(check.service)
        for path in _list_paths(entry.check):
            match path:
                case ("services",) | ("tasks",) | ("flows",):  # A macro reads them all.
                    named.update(services)
                case ("services", service, "failed_requests" | "broken_connections"):
                    named.update(list_needed_by_service(service, flows, inferred))
                case ("services", service, *_):
                    named.add(service)
                case ("tasks", task, *_):
                    named.update(name for name in services if task.startswith(f"{name}."))
                case ("flows", flow, *_) if flow in flows:
                    named.update(inferred.list_path(flows[flow]))
    return named.intersection(services)


def _list_paths(check: model.Check) -> list[tuple[str, ...]]:
    condition: Condition | None = getattr(check, "condition", None)
    return [path.parts for path in condition.paths] if condition else []
