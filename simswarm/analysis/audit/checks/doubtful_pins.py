"""Finds the services that keep their data in the experiments, but may not on the real swarm."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from simswarm.analysis.audit.checks.context import has_assumed_nodes
from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.analysis.audit.services.profiles import Profile
from simswarm.scenario.loading.node_traits import build_scheduler_nodes
from simswarm.swarm.model.constraints import Subject, node_matches, parse, satisfies


def describe_doubtful_pins(setup: Setup, reported: Collection[str | None]) -> Iterator[str]:
    """Yield a "not checked" line for each such service, unless its data loss is `reported`."""
    for name, profile in setup.profiles.items():
        if name in reported or not (profile.storage.local and profile.is_replicated):
            continue
        node = setup.audit_input.find_real_node(profile.spec)
        if node is not None and not satisfies(profile.spec.task.placement.constraints, node):
            yield (
                f"whether {name} keeps its data: its task runs on {node.hostname}, which its "
                "constraints exclude; pin it to that node, or move the data before the deploy"
            )
        elif _is_confined_by_assumed_platforms(setup, profile):
            yield (
                f"whether {name} keeps its data: only one of the assumed nodes has its platform, "
                "so it can't move; describe your nodes with --on"
            )


def _is_confined_by_assumed_platforms(setup: Setup, profile: Profile) -> bool:
    """Return True if a service has a single node only because of the nodes' assumed platforms."""
    audit_input = setup.audit_input
    if audit_input.is_cluster_known or len(profile.nodes) != 1 or has_assumed_nodes(setup, profile):
        return False
    others = tuple(
        constraint
        for constraint in parse(profile.spec.task.placement.constraints)
        if constraint.subject not in (Subject.OS, Subject.ARCHITECTURE)
    )
    nodes = build_scheduler_nodes(audit_input.scenario.cluster)
    return sum(node_matches(others, node) for node in nodes if node.name in setup.nodes) > 1
