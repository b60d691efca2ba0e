"""Finds the services that keep their data in the experiments, but may not on the real swarm."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator

from simswarm.audits.checks.context import has_assumed_nodes
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.services.profiles import Profile
from simswarm.scenario.loading.node_traits import build_scheduler_nodes
from simswarm.scenario.programs.separate_databases import has_separate_databases
from simswarm.swarm.model.constraints import Subject, node_matches, parse, satisfies

_REQUIRED_LABEL = re.compile(r"\s*node\.labels\.([^\s=!]+)\s*==.*")
_EXCLUDED = "which its constraints exclude; pin it to that node, or move the data before the deploy"


def describe_doubtful_pins(setup: Setup, reported: Collection[str | None]) -> Iterator[str]:
    """Yield a "not checked" line for each such service, unless its data loss is `reported`."""
    for name, profile in setup.profiles.items():
        if name in reported:
            continue
        if excluded := _describe_excluded_volume(setup, profile):
            yield f"whether {name} keeps its data: {excluded}, {_EXCLUDED}"
            continue
        if has_assumed_task_count(setup, profile) and has_separate_databases(
            name, setup.audit_input.scenario, profile.tasks
        ):
            yield (
                f"whether {name} is one database: each node that matches its constraints has its "
                "own data; run one replica, or describe your nodes with --on"
            )
        if not (profile.storage.local and profile.is_replicated):
            continue
        node = setup.audit_input.find_real_node(profile.spec)
        if node is not None and not satisfies(profile.spec.task.placement.constraints, node):
            yield f"whether {name} keeps its data: its task runs on {node.hostname}, {_EXCLUDED}"
        elif _is_confined_by_assumed_platforms(setup, profile):
            yield (
                f"whether {name} keeps its data: only one of the assumed nodes has its platform, "
                "so it can't move; describe your nodes with --on"
            )


def has_assumed_task_count(setup: Setup, profile: Profile) -> bool:
    """Return True for a global service whose labels may select only one of the real nodes."""
    return not profile.is_replicated and has_assumed_nodes(setup, profile)


def _describe_excluded_volume(setup: Setup, profile: Profile) -> str | None:
    """Return the location of an existing volume that is on none of a service's eligible nodes."""
    constraints = profile.spec.task.placement.constraints
    for data in (*profile.storage.local, *profile.storage.read):
        nodes = setup.audit_input.find_nodes_with_volume(profile.spec, data.name)
        if nodes and not any(satisfies(constraints, node) for node in nodes):
            return f"its {data} is on {', '.join(node.hostname for node in nodes)}"
    return None


def _is_confined_by_assumed_platforms(setup: Setup, profile: Profile) -> bool:
    """Return True if a service has a single node only because of the nodes' assumed platforms."""
    audit_input = setup.audit_input
    if audit_input.is_cluster_known or len(profile.nodes) != 1 or has_assumed_nodes(setup, profile):
        return False
    return _count_nodes_ignoring(setup, profile, Subject.OS, Subject.ARCHITECTURE) > 1


def find_ambiguous_labels(setup: Setup, profile: Profile) -> dict[str, str]:
    """Return the label constraints of a single task that several known nodes satisfy, by label."""
    is_known = setup.audit_input.has_known_nodes(profile.spec)
    if not (is_known and profile.tasks == 1 and profile.may_move):
        return {}
    matches = map(_REQUIRED_LABEL.fullmatch, profile.spec.task.placement.constraints)
    return {match[1]: match[0].strip() for match in matches if match}


def advise_on_further_node(profile: Profile) -> str:
    """Return the advice to add a node, unless that would undo the pin of a service with data."""
    if profile.storage.local and profile.tasks == 1 and len(profile.eligible_nodes) == 1:
        return "make room on the node with its data"
    return "add an eligible node"


def warn_of_more_room(profile: Profile) -> str:
    """Return the risk of adding capacity as a suffix for advice, or "" if there is none."""
    # A pin doesn't keep an unnamed volume.
    has_local_data = bool(set(profile.storage.local) - set(profile.storage.unnamed))
    if has_local_data and profile.may_move:
        return (
            f"; but first pin {profile.name} to where its data is, because with more room, a task "
            "can start on another node without that data"
        )
    return ""


def list_services_pinned_by_role(setup: Setup) -> list[str]:
    """Return the services that stay with their data only because there are so few managers."""
    managers = set(setup.audit_input.scenario.cluster.manager_names)
    return [
        name
        for name, profile in setup.profiles.items()
        if profile.storage.local and profile.is_replicated and set(profile.nodes) <= managers
        if 0 < len(profile.nodes) <= profile.tasks
        if _count_nodes_ignoring(setup, profile, Subject.ROLE) > len(profile.nodes)
    ]


def _count_nodes_ignoring(setup: Setup, profile: Profile, *subjects: Subject) -> int:
    """Return the number of a service's eligible nodes without its constraints on `subjects`."""
    others = tuple(
        constraint
        for constraint in parse(profile.spec.task.placement.constraints)
        if constraint.subject not in subjects
    )
    nodes = build_scheduler_nodes(setup.audit_input.scenario.cluster)
    return sum(node_matches(others, node) for node in nodes if node.name in setup.nodes)
