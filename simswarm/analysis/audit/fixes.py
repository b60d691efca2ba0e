"""Proposes a fix for each finding, and puts the proposals together as an override file.

Invariants:
    I1. A service that may hold state gets neither more replicas nor `start-first`.
    I2. A service with data gets no automatic rollback: the old version might damage
        what the new one has written.
    I3. A change that restarts tasks is proposed only if their data is safe, or is pinned with it.
    I4. The override has only keys that the stack's `version` allows, and no placeholders. The
        other keys are left to the user.
    I5. A service that may be a one-off command isn't changed at all.
    I6. On assumed nodes, no fix adds a task that needs a port or reserved resources of its node.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import product
from typing import Any

from simswarm.analysis.audit.checks.memory import advise_on_memory
from simswarm.analysis.audit.experiments import (
    BROKEN_RELEASE_LIFETIME,
    WINDOW,
    Crash,
    Experiment,
    Partition,
    Release,
    Setup,
)
from simswarm.analysis.audit.findings import Finding, Key
from simswarm.analysis.audit.limitations import NO_ROLLBACK, explain_limitation
from simswarm.analysis.audit.probe import Probe
from simswarm.analysis.audit.profiles import Profile
from simswarm.analysis.audit.stack_origin import StackOrigin, find_origin, parse_minor_version
from simswarm.runner.results.result import Json
from simswarm.scenario.loading.node_traits import count_required_nodes, get_max_tasks_per_node
from simswarm.scenario.loading.write import format_flow_style
from simswarm.scenario.model.environment import is_secret
from simswarm.scenario.service_data import find_mount_point
from simswarm.swarm.base.time import MINUTE, Duration, format_duration
from simswarm.swarm.model.image_names import repository
from simswarm.swarm.model.specs import (
    FailureAction,
    Resources,
    RestartCondition,
    RestartPolicy,
    UpdateConfig,
    UpdateOrder,
)

Keys = Mapping[tuple[str, ...], Any]
"""Compose settings of a service, as a mapping from the path of each key to its value."""
UNSAFE = "apply it by hand, because it replaces a task whose state may be lost"
YOUR_COMMAND = "YOUR COMMAND"
_TEST = ("healthcheck", "test")
_UPDATE = ("deploy", "update_config")
_STOP_FIRST: Keys = {(*_UPDATE, "order"): "stop-first"}
_INTRODUCED_IN = {"order": 4, "start_period": 4, "preferences": 3}
"""The minor version of the Compose 3.x format that introduced each key."""
_RELEASE_VARIABLE = re.compile("(?i)(TAG|VERSION|IMAGE|RELEASE|COMMIT|BUILD|SHA)(_|$)")
_IF_STATELESS = "if it keeps no state in its container"
_IF_SERVER = (
    "the service may be a one-off command (see audit.one_shot), which a change could rerun. "
    "If it is a server"
)
_IF_CAPACITY = "if your nodes have the ports and resources for one more task (--on checks that)"
_ONE_MEMBER_AT_A_TIME = "give each member its own image tag, and change one tag per deploy"
_ADVICE = {
    "untagged-image": "add the tag of the version that runs now; an older one may refuse the data",
    "managers": "use three managers, or five, with no majority in any one zone or rack",
    "no-room": "add an eligible node, or lower the service's reservations",
    "never-starts": "change the service or the cluster: simswarm check shows the reason",
    "quorum": "move each quorum member's data to a separate node, then pin the member there",
    "moving-address": "pin it to the node that runs it now, or publish its port in ingress mode",
    "update-stuck": "use order: stop-first, or leave capacity for one more task",
}


@dataclass(frozen=True)
class Pin:
    """A node label that pins services to the node that holds their data."""

    label: str
    services: tuple[str, ...]
    node: str
    """The node that is given the label when the fix is tested."""
    readers: tuple[str, ...] = ()
    """The services that mount the data read-only, and must therefore run on the same node."""

    @property
    def keys(self) -> Keys:
        """The placement constraint to add to each pinned service."""
        return {("deploy", "placement", "constraints"): [f"node.labels.{self.label} == true"]}


@dataclass(frozen=True)
class Proposal:
    """A proposed change to a service that may resolve a finding.

    If `keys` is empty, the proposal is advice that cannot be applied automatically.
    """

    description: str
    keys: Keys = field(default_factory=dict)
    tradeoff: tuple[str, ...] = ()
    """The known drawbacks of the change that the experiments cannot show."""
    pin: Pin | None = None
    fallback: Proposal | None = None
    """A weaker change to test instead if the cluster has no capacity for this one."""
    is_limitation: bool = False
    """True if no safe change to the stack file removes the finding. `description` then says why."""

    @property
    def needs_capacity(self) -> bool:
        """True if the change makes the service run more tasks, at least temporarily."""
        return ("deploy", "replicas") in self.keys or "start-first" in self.keys.values()


def build_proposals(setup: Setup, findings: Sequence[Finding]) -> dict[Key, Proposal]:
    """Return a proposal for each finding."""
    losing = [
        finding.service
        for finding in findings
        if finding.check == "data-left-behind" and finding.service
    ]
    pins = {name: pin for pin in _plan_node_pins(setup, losing) for name in pin.services}
    result = {}
    for finding in findings:
        if (reason := explain_limitation(setup, finding)) is not None:
            result[finding.key] = Proposal(reason, is_limitation=True)
            continue
        if finding.check == "quorum" and isinstance(finding.experiment, Release):
            result[finding.key] = Proposal(_ONE_MEMBER_AT_A_TIME)
            continue
        if finding.check in _ADVICE:
            result[finding.key] = Proposal(_ADVICE[finding.check])
            continue
        profile = setup.profiles[finding.service or ""]
        proposal = _propose_fix(setup, finding, profile, pins.get(profile.name))
        if proposal.keys and profile.may_run_once:
            proposal = Proposal(f"{_IF_SERVER}: {proposal.description}")
        elif any(
            map(_is_restart_triggering_key, proposal.keys)
        ) and not _is_data_safe_during_restart(setup, profile, gets_pin=profile.name in pins):
            proposal = Proposal(f"{proposal.description}; {UNSAFE}")
        result[finding.key] = _withhold_if_input_is_missing(setup, profile, proposal)
    return result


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


def _is_data_safe_during_restart(setup: Setup, profile: Profile, *, gets_pin: bool) -> bool:
    """Return True if a replacement task is guaranteed exclusive access to the service's data.

    The result does not rely on the experiments, which may use assumed labels or may not have run.
    """
    storage = profile.storage
    if gets_pin or not profile.may_hold_state:
        return True
    if storage.is_volume_missing or storage.unnamed or storage.seems_shared:
        return False
    if not storage.has_data_mount:
        return not (storage.is_store or profile.quorum)
    if (profile.spec.update or UpdateConfig()).order == UpdateOrder.START_FIRST:
        return False
    if not storage.local or not profile.is_replicated:
        return True
    is_certain = setup.audit_input.has_known_nodes(profile.spec) or len(setup.nodes) == 1
    return len(profile.nodes) == 1 and (is_certain or profile.is_pinned_by_name)


def _is_restart_triggering_key(path: tuple[str, ...]) -> bool:
    return path[0] in ("healthcheck", "stop_grace_period") or path[1] == "restart_policy"


def _is_capacity_unknown(setup: Setup, profile: Profile) -> bool:
    """Return True if it is unknown whether the cluster can fit an additional task of a service.

    This is the case if the task needs a port or resources, and the user has not described the
    cluster.
    """
    task = profile.spec.task
    needs_capacity = bool(get_max_tasks_per_node(profile.spec)) or task.reservations != Resources()
    return needs_capacity and not setup.audit_input.is_cluster_known


def _propose_fix(setup: Setup, finding: Finding, profile: Profile, pin: Pin | None) -> Proposal:
    keys: Keys
    if isinstance(probe := finding.experiment, Probe):
        return Proposal(probe.fix_description, probe.fix_keys, probe.fix_tradeoff)
    match finding.check:
        case "out-of-memory":
            return Proposal(advise_on_memory(setup, profile))
        case "data-left-behind":
            return _propose_data_fix(profile, pin)
        case "broken-release" | "deploy-loses-requests":
            return _propose_release_fix(setup, profile, is_broken=finding.check == "broken-release")
        case "two-writers" if isinstance(finding.experiment, Partition):
            # A pin would give up the failover for which the user chose shared storage.
            return Proposal(
                "pin each task to one node and fail over by hand, or use storage that only one "
                "node can attach"
            )
        case "two-writers" if not isinstance(finding.experiment, Release):
            return Proposal("give each service its own volume or directory")
        case "two-writers" if profile.tasks > 1:
            return Proposal("run one replica, or give each replica its own volume")
        case "two-writers":
            return Proposal("order: stop-first", _STOP_FIRST, ("a deploy interrupts the service",))
        case "never-restarted":
            return _propose_restart_fix(profile.restart)
        case "slow-start":
            period: Duration = max(MINUTE, 3 * setup.get_start_up_time(profile.name))
            keys = {("healthcheck", "start_period"): format_duration(period)}
            tradeoff = (
                "the service's tasks restart once",
                "a hanging task is stopped later",
            )
            return Proposal(f"a start_period of {format_duration(period)}", keys, tradeoff)
        case "single-zone" if finding.severity == "blip" and _is_zone_failure(finding.experiment):
            keys = {("deploy", "placement", "preferences"): [{"spread": "node.labels.zone"}]}
            return Proposal("spread the service over zones (takes effect at its next deploy)", keys)
    return _propose_placement_fix(setup, finding, profile)


def _is_zone_failure(experiment: Experiment) -> bool:
    return (
        isinstance(experiment, Crash)
        and experiment.domain is not None
        and experiment.domain.kind == "zone"
    )


def _propose_restart_fix(restart: RestartPolicy) -> Proposal:
    policy = {}
    if restart.condition != RestartCondition.ANY:
        policy["condition"] = "any"
    if restart.max_attempts and restart.window is None:
        policy["window"] = format_duration(WINDOW)
    if not policy:
        return Proposal("remove max_attempts")
    keys: Keys = {("deploy", "restart_policy", key): value for key, value in policy.items()}
    return Proposal(
        f"restart_policy: {format_flow_style(policy)}", keys, ("the service's tasks restart once",)
    )


def _propose_placement_fix(setup: Setup, finding: Finding, profile: Profile) -> Proposal:
    if finding.severity == "outage":
        return Proposal("relax the constraints, or label more nodes, so that the task can move")
    if profile.tasks > 1 or not profile.is_replicated:
        return Proposal("rebalance the tasks after maintenance: docker service update --force")
    if profile.may_hold_state:
        return Proposal(f"replicas: 2, {_IF_STATELESS}")
    if profile.uses_host_network:
        return Proposal("replicas: 2 with max_replicas_per_node: 1, if two nodes are eligible")
    if _is_capacity_unknown(setup, profile):
        return Proposal(f"replicas: 2, {_IF_CAPACITY}")
    return Proposal("replicas: 2", {("deploy", "replicas"): 2}, ("one more task",))


def _propose_data_fix(profile: Profile, pin: Pin | None) -> Proposal:
    if pin is not None:
        description = (
            "label only the node that runs the task now (docker service ps), and pin the service "
            "to that label; on any other node it starts empty"
        )
        keys = pin.keys
        tradeoff = [f"{name}, which reads the data, is pinned too" for name in pin.readers]
        if profile.quorum:
            tradeoff.append(
                "quorum members that share a node get pinned to that same node; "
                "to separate them, move a member and its data to another node"
            )
        if (profile.spec.update or UpdateConfig()).order == UpdateOrder.START_FIRST:
            keys = {**keys, **_STOP_FIRST}
            tradeoff.append("deploys use order: stop-first, so that two tasks never share the data")
        return Proposal(description, keys, tuple(tradeoff), pin)
    if unmounted := profile.storage.data.unmounted:
        path = find_mount_point(profile.storage.data.image, unmounted[0].path)
        return Proposal(
            f"back up the data, then restore it into a volume at {path} on a pinned node"
        )
    if profile.storage.is_volume_missing or profile.storage.unnamed:
        return Proposal("back up the data, then restore it into a named volume on a pinned node")
    if profile.tasks == 1 and profile.may_run_once:
        return Proposal(f"{_IF_SERVER}: pin it to the node that has its data (docker service ps)")
    if profile.tasks == 1 and profile.quorum:
        return Proposal(
            "pin each member to its own node: the one that runs it now (docker service ps)"
        )
    if profile.tasks == 1:
        return Proposal(
            "other services write to its data too: bring all their data to one node, then pin "
            "them all to that node"
        )
    if profile.storage.is_store:
        return Proposal(
            "back up each task's data; then make each task a service, pinned to its node"
        )
    return Proposal("merge the copies of the data; then use shared storage, or pin all tasks")


def _plan_node_pins(setup: Setup, services_losing_data: Sequence[str]) -> Iterator[Pin]:
    """Yield a node placement pin for each group of single-replica services that share data."""
    groups: list[list[Profile]] = []
    with_data = [
        profile
        for profile in setup.profiles.values()
        if profile.storage.local and profile.is_replicated
    ]
    for profile in with_data:
        sharing = [
            group
            for group in groups
            if any(set(member.storage.local) & set(profile.storage.local) for member in group)
        ]
        groups = [group for group in groups if group not in sharing]
        groups.append([*(member for group in sharing for member in group), profile])
    taken: list[str] = []
    for group in groups:
        nodes = [node for node in setup.nodes if all(node in member.nodes for member in group)]
        if not nodes or not _can_pin_together(group, services_losing_data):
            continue
        assert setup.baseline is not None
        label, now = (
            _choose_node_pin_label(setup, group),
            setup.baseline.services[group[0].name].nodes,
        )
        # After an earlier audit, a node may have the label already.
        machines = setup.audit_input.scenario.cluster.machines
        labelled = [machine.name for machine in machines if label in dict(machine.labels)]
        taken.append(min(labelled or nodes, key=lambda node: (taken.count(node), node not in now)))
        names = tuple(member.name for member in group)
        yield Pin(
            label, names, taken[-1], tuple(_find_services_reading_data(setup, group, taken[-1]))
        )


def _can_pin_together(group: Sequence[Profile], services_losing_data: Sequence[str]) -> bool:
    """Return True if services that share data can be pinned to one node without losing any data.

    A writer that is pinned already may be on another node. A writer with further data of its own
    would leave that data behind when it joins the others. Servers that have used separate copies of
    a volume would end up in one directory.
    """
    if sum(member.storage.is_exclusive for member in group) > 1:
        return False
    return all(
        member.name in services_losing_data
        and member.tasks == 1
        and not (member.may_run_once or member.storage.unnamed or member.storage.is_volume_missing)
        and set(member.storage.local) == set(group[0].storage.local)
        for member in group
    )


def _choose_node_pin_label(setup: Setup, group: Sequence[Profile]) -> str:
    """Return a node label for pinning services, unique to the stack and stable across releases.

    Node labels belong to the whole swarm, and the name under which the stack is deployed is
    unknown. So the label has a hash of the files' absolute paths, of the services (CI checks all
    projects out at one path), and of the variables (one file may serve staging and production).

    The first digits cover only paths and variables. They show whether an earlier override belongs
    to this deployment, whose label must stay, or was copied with the project to start another.
    """
    audit_input, profile = setup.audit_input, group[0]
    origin = find_origin(audit_input.origins, profile.name)
    profiles = origin.select(setup.profiles)
    images = {key: service.spec.task.container.image for key, service in profiles.items()}
    deployment = (
        [os.path.abspath(source.document.file) for source in origin.sources],
        sorted(
            (name, value)
            for name, value in audit_input.scenario.variables.items()
            if name in origin.variables
            and not is_secret(name, value)
            and not _is_image_version_variable(name, value, images.values())
        ),
    )
    marker = f"-data-{_compute_sha256(deployment)[:4]}"
    earlier = {label for member in group if (label := audit_input.earlier_labels.get(member.name))}
    if len(earlier) == 1 and marker in (kept := earlier.pop()):
        return kept
    identity = (
        deployment,
        sorted((name, repository(image)) for name, image in images.items()),
        profile.name,
        sorted(map(str, profile.storage.local)),
    )
    return re.sub(
        r"[^a-z0-9_-]", "-", f"{profile.name}{marker}{_compute_sha256(identity)[:6]}".lower()
    )


def _is_image_version_variable(name: str, value: str, images: Iterable[str]) -> bool:
    """Return True if a stack file variable holds an image version, as in `app:1.2`.

    An environment name, as in `app:staging`, is not a version.
    """
    is_version = _RELEASE_VARIABLE.search(name) is not None and any(map(str.isdigit, value))
    return is_version and any(value in image for image in images)


def _compute_sha256(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()


def _find_services_reading_data(
    setup: Setup, writers: Sequence[Profile], node: str
) -> Iterator[str]:
    """Yield the services that only read the writers' data and can be pinned to the same node."""
    data = {location for writer in writers for location in writer.storage.local}
    for profile in setup.profiles.values():
        fits = (
            node in profile.nodes
            and profile.is_replicated
            and count_required_nodes(profile.spec) == 1
        )
        can_move = not (
            profile.storage.is_writable or profile.storage.is_store or profile.may_run_once
        )
        if fits and can_move and data & set(profile.storage.read):
            yield profile.name


def _propose_release_fix(setup: Setup, profile: Profile, *, is_broken: bool) -> Proposal:
    """Return update settings that contain a broken release, or make a good release seamless."""
    needs_own_node = bool(get_max_tasks_per_node(profile.spec)) or profile.uses_host_network
    can_overlap = not (
        profile.may_hold_state or needs_own_node or _is_capacity_unknown(setup, profile)
    )
    proposal = _build_update_settings(setup, profile, is_broken=is_broken, can_overlap=can_overlap)
    if proposal.needs_capacity and is_broken:
        fallback = _build_update_settings(setup, profile, is_broken=True, can_overlap=False)
        return replace(proposal, fallback=fallback if fallback.keys else None)
    if proposal.keys:
        return proposal
    if is_broken and profile.storage.has_versioned_data:
        return Proposal(NO_ROLLBACK, is_limitation=True)
    if profile.tasks == 1 and not can_overlap:
        if needs_own_node or profile.storage.has_data_mount or profile.storage.is_store:
            return Proposal("the old task must stop before the new one starts", is_limitation=True)
        condition = _IF_STATELESS if profile.may_hold_state else _IF_CAPACITY
        return Proposal(f"a health check and order: start-first, {condition}")
    return Proposal("none found; see docs/how-to/deploy.md for other possible causes")


def _build_update_settings(
    setup: Setup, profile: Profile, *, is_broken: bool, can_overlap: bool
) -> Proposal:
    """Return the safe update settings that a service lacks; `keys` is empty if there are none."""
    update = profile.spec.update or UpdateConfig(parallelism=1)
    keys: dict[tuple[str, ...], Any] = {}
    parts, tradeoff = [], []

    def set_update_key(key: str, value: str | int) -> None:
        keys[*_UPDATE, key] = value
        parts.append(f"{key}: {value}")

    # Adding a health check replaces the tasks, which empties a store without a volume.
    can_restart = _is_data_safe_during_restart(setup, profile, gets_pin=False)
    has_spare_task = can_overlap or profile.tasks > 1
    check_helps = has_spare_task or is_broken
    if not profile.has_health_check and profile.route and check_helps and can_restart:
        keys |= {_TEST: YOUR_COMMAND, ("healthcheck", "interval"): "5s"}
        keys["healthcheck", "start_period"] = "60s"
        parts.append("a health check")
    if can_overlap and update.order != UpdateOrder.START_FIRST:
        set_update_key("order", "start-first")
        tradeoff.append("two versions run side by side during a deploy")
    elif not can_overlap and profile.tasks > 1 and not 0 < update.parallelism < profile.tasks:
        set_update_key("parallelism", 1)
    if is_broken:
        if not profile.storage.has_versioned_data:
            if update.failure_action != FailureAction.ROLLBACK:
                set_update_key("failure_action", "rollback")
        elif update.failure_action == FailureAction.CONTINUE:
            set_update_key("failure_action", "pause")
        if (update.monitor or 0) < 2 * BROKEN_RELEASE_LIFETIME:
            set_update_key("monitor", format_duration(2 * BROKEN_RELEASE_LIFETIME))
        if update.max_failure_ratio:
            set_update_key("max_failure_ratio", 0)
    elif profile.is_polled and has_spare_task and (label := _get_virtual_ip_label(profile)):
        keys["deploy", "labels", label] = "true"
        parts.append(f"the label {label}")
        tradeoff.append("load balancing moves from Traefik to Swarm")
    return Proposal(", ".join(parts), keys, tuple(tradeoff))


def _get_virtual_ip_label(profile: Profile) -> str:
    """Return the label that makes Traefik use the service's virtual IP.

    Return an empty string if the service uses sticky sessions, DNS round robin or Traefik 1 labels.
    """
    keys = [key.lower() for key, _ in profile.spec.labels]
    endpoint = profile.spec.endpoint
    is_version_1 = any(key.startswith(("traefik.port", "traefik.frontend")) for key in keys)
    if is_version_1 or any("sticky" in key for key in keys) or (endpoint and endpoint.mode):
        return ""
    provider = "swarm" if any(key.startswith("traefik.swarm.") for key in keys) else "docker"
    return f"traefik.{provider}.lbswarm"


# ── as files ─────────────────────────────────────────────────────────────────────────────────


@dataclass(frozen=True)
class Changes:
    """The combined changes of several proposals, split into automatic and manual edits."""

    override: Mapping[str, Json]
    """The keys to write to the override file, by service."""
    by_hand: Mapping[str, Json]
    """The keys that the user must add to the stack file manually, by service."""
    version: str | None
    """The Compose `version` that the stack needs to support all changes."""
    pins: tuple[Pin, ...]

    @property
    def labels(self) -> dict[str, str]:
        """A mapping from each pinning label to the node that gets it when the fixes are tested."""
        return {pin.label: pin.node for pin in self.pins}

    @property
    def complete(self) -> dict[str, Json]:
        """The automatic and manual changes merged, by service."""
        return deep_merge(self.override, self.by_hand)


def combine_proposals(
    chosen: Iterable[tuple[str, Proposal]],
    version: str | None,
    origins: Sequence[StackOrigin] = (),
) -> Changes:
    """Combine (service, proposal) pairs into changes for a stack of this Compose `version`.

    For several stacks, `version` is the oldest one, and `origins` have the version of each.
    """
    override: Json = {}
    by_hand: Json = {}
    needed = 0
    pins: dict[Pin, None] = {}
    for service, proposal in chosen:
        minor = parse_minor_version(find_origin(origins, service).version if origins else version)
        for path, value in proposal.keys.items():
            since = _INTRODUCED_IN.get(path[-1], 0)
            if since > minor:
                needed = max(needed, since)
            nested = _build_nested_dict((service, *path), value)
            if since > minor or (path[0] == "healthcheck" and _TEST in proposal.keys):
                by_hand = deep_merge(by_hand, nested)
            else:
                override = deep_merge(override, nested)
        if proposal.pin is not None:
            pins[proposal.pin] = None
            for reader, (path, value) in product(proposal.pin.readers, proposal.pin.keys.items()):
                override = deep_merge(override, _build_nested_dict((reader, *path), value))
    return Changes(override, by_hand, f"3.{needed}" if needed else version, tuple(pins))


def _build_nested_dict(path: Sequence[str], value: Any) -> Json:
    return {path[0]: _build_nested_dict(path[1:], value) if path[1:] else value}


def deep_merge(base: Mapping[str, Any], override: Mapping[str, Any]) -> Json:
    """Return `base` with the keys of `override`, merging the mappings that both have."""
    result = dict(base)
    for key, value in override.items():
        is_nested = isinstance(value, Mapping) and key in result
        result[key] = deep_merge(result[key], value) if is_nested else value
    return result
