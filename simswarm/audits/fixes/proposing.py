"""Proposes a change or advice for each finding."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from simswarm.audits.checks.acceptance import find_acceptance_reason
from simswarm.audits.checks.doubtful_pins import (
    advise_on_further_node,
    list_services_pinned_by_role,
    warn_of_more_room,
)
from simswarm.audits.checks.findings import Finding, Key
from simswarm.audits.checks.limitations import explain_limitation
from simswarm.audits.checks.memory import advise_on_memory
from simswarm.audits.checks.nodes import can_lose_quorum_in_reboot
from simswarm.audits.checks.releases import advise_on_stuck_update
from simswarm.audits.experiments.kinds import Crash, Domain, Experiment, Partition, Release
from simswarm.audits.experiments.probe import Probe
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.experiments.weakness import REPLICAS_KEY, Obstacle
from simswarm.audits.fixes.pins import plan_node_pins, propose_data_fix
from simswarm.audits.fixes.proposal import STOP_FIRST, Keys, Pin, Proposal, Suggestion
from simswarm.audits.fixes.releases import propose_release_fix
from simswarm.audits.fixes.safety import (
    AFTER_PIN,
    ALSO_STOP_FIRST,
    IF_CAPACITY,
    IF_SERVER,
    IF_STATELESS,
    UNSAFE,
    advise_on_copies,
    is_data_safe_during_restart,
    is_restart_triggering_key,
)
from simswarm.audits.inputs.mount_mistakes import advise_on_one_letter_volume
from simswarm.audits.inputs.origin import find_origin, is_older_format
from simswarm.audits.services.profiles import Profile
from simswarm.scenario.loading.node_traits import host_ports
from simswarm.scenario.loading.write import format_flow_style
from simswarm.scenario.model.cluster import get_client_and_engine_versions
from simswarm.scenario.programs.start_conditions import list_files_for_each_node
from simswarm.scenario.programs.traefik.settings import mounts_docker_socket
from simswarm.scenario.safe_changes import Risk, choose_start_period
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.base.words import join_names
from simswarm.swarm.model.specs import Resources, RestartCondition, RestartPolicy
from simswarm.worlds.sim.machine.checks.mounts import NO_SOURCE_TEXT
from simswarm.worlds.sim.machine.folders import Folders

_ONE_MEMBER_AT_A_TIME = "give each member its own image tag, and change one tag per deploy"
_ADVICE = {
    "untagged-image": "add the tag of the version that runs now; an older one may refuse the data",
    "never-starts": "change the service or the cluster to remove this cause",
    "quorum": "move each quorum member's data to a separate node, then pin the member there",
    "moving-address": "pin it to the node that runs it now, or publish its port in ingress mode",
}
_FIXED_BY_REPLICA = ("single-replica", "patching")
_OBSTACLE_ADVICE: dict[Obstacle, str] = {
    "failed-dependency": (
        "make that service survive the failure, or let this one keep running without it"
    ),
    "room-taken": "keep other services off its nodes with constraints, or make room there for all",
    "missing-label": (
        "add the label to a node (to the one with the data, if any), or correct the constraint"
    ),
    "unmet-constraint": "correct or remove that constraint, or add a node that satisfies it",
    "constraint-conflict": (
        "make sure that one available node satisfies all of its constraints together"
    ),
}
_ROOM_ADVICE = {
    "insufficient resources": "lower the service's reservations",
    "max replicas per node": (
        "raise max_replicas_per_node (tasks can then fail together), or run fewer replicas"
    ),
    "host-mode port": "publish the port in ingress mode",
}
"""The alternative to a further node, by the scheduler's reason for rejecting the present ones."""
_INTRODUCED_IN = {"order": "3.4", "start_period": "3.4", "preferences": "3.3"}
"""The Compose file version that introduced each key, newest first."""


def build_proposals(setup: Setup, findings: Sequence[Finding]) -> dict[Key, Proposal]:
    """Return a proposal for each finding."""
    losing = [
        finding.service
        for finding in findings
        if finding.check == "data-left-behind" and finding.service
        if _find_reader_probe(finding) is None  # A reader belongs on the writer's node.
    ]
    pins = {name: pin for pin in plan_node_pins(setup, losing) for name in pin.services}
    moving = {finding.service for finding in findings if finding.check == "moving-address"}
    result = {}
    for finding in findings:
        if (reason := explain_limitation(setup, finding)) is not None:
            result[finding.key] = Proposal(reason, is_limitation=True)
            continue
        if (advice := _find_advice(setup, finding)) is not None:
            result[finding.key] = Proposal(advice)
            continue
        if (
            finding.service in moving
            and finding.check in _FIXED_BY_REPLICA
            and finding.severity == "blip"
        ):
            # A second replica would have another address, which clients don't know.
            result[finding.key] = Proposal(_ADVICE["moving-address"])
            continue
        profile = setup.profiles[finding.service or ""]
        proposal = _propose_fix(setup, finding, profile, pins.get(profile.name))
        proposal = _require_stop_first(finding, profile, proposal)
        proposal = _guard_against_restart(
            setup,
            profile,
            proposal,
            gets_pin=profile.name in pins,
            gets_stop_first=_needs_stop_first(setup, findings, profile),
        )
        proposal = _withhold_if_version_is_too_old(setup, profile, proposal)
        result[finding.key] = _withhold_if_input_is_missing(setup, profile, proposal)
    return result


def _find_advice(setup: Setup, finding: Finding) -> str | None:
    """Return the advice for a finding that no override file can fix, or None for any other."""
    if finding.obstacle == "failed-dependency":
        return _OBSTACLE_ADVICE[finding.obstacle]
    match finding.check, finding.experiment:
        case "managers", Crash(domain=Domain(kind=kind)):
            return (
                f"spread three or five managers over three {kind}s, with no majority in any one; "
                f"two {kind}s can't keep a quorum, so a manager in a third {kind} is needed"
                f"{_warn_of_unpinning(setup)}"
            )
        case "managers", _:
            advice = "use three managers, or five, with no majority in any one zone or rack"
            return advice + _warn_of_unpinning(setup)
        case "no-room", _:
            profile = setup.profiles[finding.service or ""]
            return _advise_on_room(finding, profile) + warn_of_more_room(profile)
        case "never-starts", _:
            profile = setup.profiles[finding.service or ""]
            return (
                advise_on_one_letter_volume(profile.spec)
                or _advise_on_folders(setup, finding, profile)
                or (finding.obstacle and _OBSTACLE_ADVICE[finding.obstacle])
                or _ADVICE[finding.check]
            )
        case "quorum", Release():
            return _ONE_MEMBER_AT_A_TIME
        case "update-stuck", _:
            return advise_on_stuck_update(setup.profiles[finding.service or ""])
    return _ADVICE.get(finding.check)


def _advise_on_room(finding: Finding, profile: Profile) -> str:
    """Return the ways to make room for a service's tasks."""
    if finding.obstacle == "room-taken":
        return _OBSTACLE_ADVICE[finding.obstacle]
    crash = finding.experiment if isinstance(finding.experiment, Crash) else None
    # The scheduler names only the first obstacle on each node, which may hide a limit per node.
    nodes = len(set(profile.nodes) - set(crash.nodes if crash else ()))
    limits = []
    if 0 < profile.spec.task.placement.max_replicas * nodes < profile.tasks:
        limits.append("max replicas per node")
    if host_ports(profile.spec) and nodes < profile.tasks:
        limits.append("host-mode port")
    options = [
        text for reason, text in _ROOM_ADVICE.items() if reason in finding.cause or reason in limits
    ]
    changes = (" and also " if limits else ", or ").join(options)
    further_node = advise_on_further_node(profile)
    return f"{further_node}, or {changes}" if changes else further_node


def _advise_on_folders(setup: Setup, finding: Finding, profile: Profile) -> str | None:
    """Return advice if a task lacks a bind source that an eligible node's `folders` omit."""
    if NO_SOURCE_TEXT not in finding.cause:
        return None
    folders = setup.audit_input.scenario.cluster.folders
    mounts = profile.spec.task.container.mounts
    sources = [mount.source for mount in mounts if mount.kind == "bind"]
    for node in profile.nodes:
        missing = [path for path in sources if not Folders.of(node, folders).has(path)]
        if missing and node in folders:
            return (
                "a node with folders has only the paths listed there: add "
                f"{', '.join(missing)} to cluster.nodes.{node}.folders if the real node has "
                "that, or else change the mounts"
            )
    return None


def _warn_of_unpinning(setup: Setup) -> str:
    """Return the trade-off of adding managers as a suffix for advice, or "" if there is none."""
    if names := list_services_pinned_by_role(setup):
        return (
            f"; but first pin {', '.join(names)} by host name or label, because with more "
            "managers, a constraint on node.role no longer keeps a task with its data"
        )
    return ""


def _require_stop_first(finding: Finding, profile: Profile, proposal: Proposal) -> Proposal:
    """Add `order: stop-first` to advice in words about data, as a pin in the file does."""
    is_about_data = finding.check in ("data-left-behind", "two-writers")
    is_advice = not (proposal.keys or isinstance(finding.experiment, Probe))
    if not (is_about_data and is_advice and profile.safety.starts_first):
        return proposal
    return replace(proposal, description=f"{proposal.description}; {ALSO_STOP_FIRST}")


def _needs_stop_first(setup: Setup, findings: Sequence[Finding], profile: Profile) -> bool:
    """Return True if `order: stop-first` is the fix for one of a service's findings."""
    return any(
        finding.key == ("two-writers", profile.name)
        and _propose_fix(setup, finding, profile, None).keys == STOP_FIRST
        and not find_acceptance_reason(finding, findings, setup.audit_input.acceptance_rules)
        for finding in findings
    )


def _withhold_if_version_is_too_old(setup: Setup, profile: Profile, proposal: Proposal) -> Proposal:
    """Replace a change that the stack file's `version` forbids with its fallback, or advice."""
    suggestion = proposal.suggestion
    keys = proposal.keys if suggestion is None else suggestion.keys
    names = {path[-1] for path in keys}
    needed = next((since for name, since in _INTRODUCED_IN.items() if name in names), None)
    origin = find_origin(setup.audit_input.origins, profile.name)
    if not is_older_format(origin.loaded_version, needed):
        return proposal
    if proposal.fallback is not None:
        return proposal.fallback
    step = f'raise the version of all files to "{needed}"'
    if suggestion is None:
        restarts = any(map(is_restart_triggering_key, keys))
        is_unsafe = restarts and not is_data_safe_during_restart(setup, profile)
        suggestion = Suggestion(step, keys, endangers_data=is_unsafe)
    else:
        suggestion = replace(suggestion, prerequisite=f"{step}, {suggestion.prerequisite}")
    return Proposal(f"{step}, then: {proposal.description}", suggestion=suggestion)


def _guard_against_restart(
    setup: Setup, profile: Profile, proposal: Proposal, *, gets_pin: bool, gets_stop_first: bool
) -> Proposal:
    """Add the condition under which a change is safe, or turn the change into advice."""
    may_run_again = bool(proposal.keys or proposal.suggestion) and profile.may_run_once
    if any(map(is_restart_triggering_key, proposal.keys)):
        if gets_pin:
            proposal = replace(
                proposal, description=f"{proposal.description}, {AFTER_PIN}", needs_pin=True
            )
        elif not is_data_safe_during_restart(setup, profile, gets_stop_first=gets_stop_first):
            proposal = Proposal(f"{proposal.description}; {UNSAFE}")
        elif gets_stop_first:
            description = f"{proposal.description}, together with order: stop-first"
            keys = {**proposal.keys, **STOP_FIRST}
            proposal = replace(proposal, description=description, keys=keys)
    if not may_run_again:
        return proposal
    suggestion = Suggestion(IF_SERVER, proposal.keys) if proposal.keys else None
    return Proposal(f"{IF_SERVER}; then: {proposal.description}", suggestion=suggestion)


def _withhold_if_input_is_missing(setup: Setup, profile: Profile, proposal: Proposal) -> Proposal:
    """Turn a change into advice if it affects a service whose settings have placeholders."""
    pin = proposal.pin
    affected = (profile.name,) if pin is None else (*pin.services, *pin.readers)
    variable = setup.audit_input.missing.find_variable_blocking_fix(affected)
    if variable is None or not proposal.keys:
        return proposal
    # The pin stays in the proposal, so that the changes which rely on it are withheld too.
    description = f"set {variable} to have this fix tested: {proposal.description}"
    return Proposal(description, pin=pin)


def _propose_fix(setup: Setup, finding: Finding, profile: Profile, pin: Pin | None) -> Proposal:
    keys: Keys
    if isinstance(probe := finding.experiment, Probe):
        return Proposal(probe.fix_description, probe.fix_keys, probe.fix_tradeoff)
    match finding.check:
        case "out-of-memory":
            return Proposal(advise_on_memory(setup, profile))
        case "data-left-behind" if (reader := _find_reader_probe(finding)) is not None:
            return Proposal(_advise_reader_with_own_data(setup, profile, reader))
        case "data-left-behind" if (
            profile.storage.data.is_in_memory and profile.storage.data.mounted
        ):
            return Proposal("turn persistence on, or remove state: volume if it is a cache")
        case "data-left-behind":
            return propose_data_fix(setup, profile, pin)
        case "broken-release" | "deploy-loses-requests":
            return propose_release_fix(setup, profile, is_broken=finding.check == "broken-release")
        case "two-writers" if isinstance(finding.experiment, Partition):
            # A pin would give up the failover for which the user chose shared storage.
            return Proposal(
                "pin it to one node (node.hostname == NAME) and fail over by hand, or use storage "
                "that only one node can attach"
            )
        case "two-writers" if profile.tasks > 1 and len(profile.eligible_nodes) == 1:
            return Proposal("run one replica")
        case "two-writers" if profile.tasks > 1 and profile.storage.local:
            return Proposal(advise_on_copies(profile))
        case "two-writers" if not isinstance(finding.experiment, Release):
            return Proposal("give each service its own volume or directory")
        case "two-writers" if profile.tasks > 1:
            return Proposal("run one replica, or give each replica its own volume")
        case "two-writers":
            return Proposal("order: stop-first", STOP_FIRST, ("a deploy interrupts the service",))
        case "never-restarted":
            return _propose_restart_fix(setup, profile.restart)
        case "slow-start":
            period = choose_start_period(setup.get_start_up_time(profile.name))
            keys = {("healthcheck", "start_period"): format_duration(period)}
            tradeoff = (
                "applying it restarts the tasks",
                "a hanging task is stopped later",
            )
            return Proposal(f"a start_period of {format_duration(period)}", keys, tradeoff)
        case "single-zone" if finding.severity == "blip" and _is_zone_failure(finding.experiment):
            keys = {("deploy", "placement", "preferences"): [{"spread": "node.labels.zone"}]}
            return Proposal("spread the service over zones (takes effect at its next deploy)", keys)
    return _propose_placement_fix(setup, finding, profile)


def _find_reader_probe(finding: Finding) -> Probe | None:
    """Return the probe that parts the service of a data finding from data that it only reads."""
    experiments = (item.experiment for item in (finding, *finding.alternatives))
    return next((item for item in experiments if isinstance(item, Probe)), None)


def _advise_reader_with_own_data(setup: Setup, profile: Profile, probe: Probe) -> str:
    """Return advice for a service that can lose both its own data and the data that it reads."""
    advice = f"{probe.fix_description}; on other nodes, {probe.weakness.message}"
    storage = profile.storage
    if storage.is_volume_missing or storage.unnamed or storage.lacks_hostname or profile.tasks > 1:
        # The constraints alone don't keep its own data.
        return f"{propose_data_fix(setup, profile, None).description}; also {advice}"
    return advice


def _is_zone_failure(experiment: Experiment) -> bool:
    return (
        isinstance(experiment, Crash)
        and experiment.domain is not None
        and experiment.domain.kind == "zone"
    )


def _propose_restart_fix(setup: Setup, restart: RestartPolicy) -> Proposal:
    versions = get_client_and_engine_versions(setup.audit_input.scenario.cluster)
    if restart.max_attempts and not versions.is_at_least(23):
        return Proposal(
            "in the stack file, remove max_attempts and use condition: any; before version 23, "
            "the Docker CLI ignores max_attempts: 0 in an override file"
        )
    policy: dict[str, str | int] = {}
    if restart.condition != RestartCondition.ANY:
        policy["condition"] = "any"
    tradeoff = ["applying it restarts the tasks"]
    if restart.max_attempts:
        # An override file can't delete a key, but 0 means no limit. With a window instead, a
        # crash loop would still use up the attempts.
        policy["max_attempts"] = 0
        tradeoff.append("a task that always fails is restarted forever")
    if not policy:
        return Proposal("remove restart_policy")
    keys: Keys = {("deploy", "restart_policy", key): value for key, value in policy.items()}
    return Proposal(f"restart_policy: {format_flow_style(policy)}", keys, tuple(tradeoff))


def _advise_on_full_nodes(setup: Setup, profile: Profile) -> str:
    """Return advice for a service whose task finds no room on its other eligible nodes."""
    advice = "add an eligible node with room for its task"
    if can_lose_quorum_in_reboot(setup, profile):
        advice = f"use three managers; if the other nodes are full, {advice}"
    if profile.spec.task.reservations != Resources():
        advice += f", or {_ROOM_ADVICE['insufficient resources']}"
    return advice + warn_of_more_room(profile)


def _advise_on_constraints(setup: Setup, profile: Profile) -> str:
    """Return advice on how to make more nodes eligible without harming any service."""
    own = " and ".join(profile.spec.task.placement.constraints)
    if not own:
        return "add a node, so that its task can move"
    advice = f"relax this service's constraints ({own}), so that its task can move"
    if mounts_docker_socket(profile.spec.task.container):
        advice += ", but only to managers if it uses the Swarm API"
    constraints = set(profile.spec.task.placement.constraints)
    pinned = [
        other.name
        for other in setup.profiles.values()
        if other.storage.local and constraints & set(other.spec.task.placement.constraints)
    ]
    if pinned:
        advice += f"; don't label more nodes, or {', '.join(pinned)} can lose data"
    return advice


def _propose_placement_fix(setup: Setup, finding: Finding, profile: Profile) -> Proposal:
    if finding.severity == "outage":
        if finding.check == "patching" and len(profile.nodes) > 1:  # They are eligible, but full.
            return Proposal(_advise_on_full_nodes(setup, profile))
        return Proposal(_advise_on_constraints(setup, profile))
    if profile.tasks > 1 or not profile.is_replicated:
        return Proposal("rebalance the tasks after maintenance: docker service update --force")
    service = setup.services.by_name[profile.name]
    files = list_files_for_each_node(service, setup.services, setup.audit_input.scenario)
    needs = f"each node that may run it needs the files of {join_names(files)}" if files else ""
    match profile.safety.list_replica_risks(has_room=setup.audit_input.is_cluster_known):
        case []:
            return Proposal("replicas: 2", {REPLICAS_KEY: 2}, ("one more task",), needs=needs)
        case [Risk.DATA | Risk.UNKNOWN_STATE, *_]:
            advice = f"replicas: 2, {IF_STATELESS}"
        case [Risk.HOST_NETWORK, *_]:
            advice = "replicas: 2 with max_replicas_per_node: 1, if two nodes are eligible"
        case _:
            advice = f"replicas: 2, {IF_CAPACITY}"
    return Proposal(f"{advice}; {needs}" if needs else advice)
