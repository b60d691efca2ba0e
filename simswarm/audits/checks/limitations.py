"""Identifies the findings that no safe change to the stack file can remove.

Such a limitation shows in the table, and fails the audit only with `--strict`. Turning on the
rollback of a service with data, moving its storage and replicating it do not count as safe changes.
Every other finding is actionable, even if the user has to write the change.
"""

from __future__ import annotations

from simswarm.audits.checks.findings import Finding
from simswarm.audits.experiments.kinds import Release
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.services.profiles import Profile
from simswarm.scenario.programs.traefik.settings import mounts_docker_socket

_ONLY_NODE = "everything stops while the only node is down"
_TWO_NODES = "a swarm needs three nodes to survive the failure of a manager"
NO_ROLLBACK = "a bad release stays down; a rollback may damage the data"
STOPS_FIRST = "the old task must stop before the new one starts"
_HOLDS_STATE = "brief downtimes; a second task may not be safe"
_QUORUM_SIZE = 3
"""The fewest nodes on which a majority survives the failure of any one node."""


def explain_limitation(setup: Setup, finding: Finding) -> str | None:
    """Return the reason why a finding is a limitation, or None if it is actionable."""
    if finding.check == "managers":
        if len(setup.nodes) >= _QUORUM_SIZE:
            return None
        return _ONLY_NODE if len(setup.nodes) == 1 else _TWO_NODES
    profile = setup.profiles.get(finding.service or "")
    if profile is None:
        return None
    match finding.check:
        case _ if finding.severity == "outage" and finding.obstacle == "failed-dependency":
            return None
        case "quorum" if not isinstance(finding.experiment, Release):
            return _explain_lost_quorum(setup, profile)
        case "single-node" | "single-zone" | "patching" if finding.severity == "outage":
            return _explain_node_dependence(setup, finding, profile)
        case "broken-release" if profile.storage.has_versioned_data:
            return _explain_broken_release(finding, profile)
        case "single-replica" | "patching" | "deploy-loses-requests":
            return _HOLDS_STATE if must_run_alone(profile) else None
    return None


def _explain_broken_release(finding: Finding, profile: Profile) -> str | None:
    """Return the reason why no setting protects a service with data from a broken release."""
    if _has_equivalent_replicas(profile):
        return None
    if not profile.safety.may_roll_back:
        return NO_ROLLBACK
    # After an outage, the rollback that the file asks for didn't happen.
    return None if finding.severity == "outage" else STOPS_FIRST


def _has_equivalent_replicas(profile: Profile) -> bool:
    """Return True if other replicas can serve while a failed update is paused."""
    storage = profile.storage
    is_shared = not (storage.local or storage.is_volume_missing or storage.is_exclusive)
    shares_plain_files = storage.data.image.holds == "files" and is_shared
    has_own_data = (storage.is_store and not shares_plain_files) or bool(profile.quorum)
    return profile.is_replicated and profile.tasks > 1 and not has_own_data


def must_run_alone(profile: Profile) -> bool:
    """Return True if a service has one task, and a second task could split or damage its state."""
    storage = profile.storage
    has_data = storage.has_data_mount or storage.is_store or storage.is_volume_missing
    # A background process may be a scheduler, whose second task would run every job twice.
    is_background_process = profile.route is None
    return (has_data or is_background_process) and profile.may_hold_state and profile.tasks == 1


def _explain_lost_quorum(setup: Setup, profile: Profile) -> str | None:
    if len(setup.nodes) == 1:
        return _ONLY_NODE
    if len(setup.nodes) < _QUORUM_SIZE:
        return "a quorum needs three nodes to survive the failure of a node"
    members = [setup.profiles[name] for name in profile.quorum if name in setup.profiles]
    if all(member.storage.local and len(member.nodes) == 1 for member in members):
        return "most quorum members can fail together; separate them, with their data"
    return None


def _explain_node_dependence(setup: Setup, finding: Finding, profile: Profile) -> str | None:
    """Return the reason why a service's placement constraints can't be relaxed, if there is one."""
    if len(setup.nodes) == 1:
        return _ONLY_NODE
    # The downtime of a member is that of its quorum, which may depend on another member's node.
    if len(profile.quorum) > 1 and (reason := _explain_lost_quorum(setup, profile)):
        return reason
    storage = profile.storage
    task = profile.spec.task
    down = f"down while the {'zone' if finding.check == 'single-zone' else 'node'}"
    if len(setup.nodes) < _QUORUM_SIZE and not task.placement.constraints:
        return _TWO_NODES
    if storage.local or storage.is_volume_missing:
        return f"{down} with the data is down"
    if storage.is_exclusive:
        return f"{down} is down; a failover could leave two writers on the data"
    if storage.read or storage.uncertain_directories:
        return f"{down} with the mounted files is down"
    if profile.is_bound_to_node_address:
        return f"{down} whose address clients use is down"
    if mounts_docker_socket(task.container):
        managers = setup.audit_input.scenario.cluster.manager_names
        if len(managers) == 1 and profile.nodes == tuple(managers):
            return "down while the only manager is down"
    return None
