"""Proposes a fix for each finding, and puts the proposals together as an override file.

Invariants:
    I1. A service that may hold state gets neither more replicas nor `start-first`.
    I2. A service with data gets no automatic rollback: the old version might damage
        what the new one has written.
    I3. A change that restarts tasks is proposed only if their data is safe, or is pinned with it.
    I4. The override has only keys that the stack's `version` allows, and none that are made up. The
        others are left to the user.
    I5. A service that may be a one-off command isn't changed at all.
    I6. On made-up nodes, no fix adds a task that needs a port or reserved resources of its node.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import product
from typing import Any

from simswarm.analysis.audit.experiments import BROKEN_FOR, WINDOW, Crash, Experiment, Setup
from simswarm.analysis.audit.findings import Finding, Key
from simswarm.analysis.audit.profiles import Profile
from simswarm.runner.results.result import Json
from simswarm.scenario.loading.node_traits import nodes_needed, tasks_per_node
from simswarm.scenario.loading.write import flow
from simswarm.scenario.model.environment import is_secret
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
"""Values by their paths within a service."""
UNSAFE = "first make its data safe, since this replaces its tasks"
YOUR_COMMAND = "YOUR COMMAND"
_TEST = ("healthcheck", "test")
_UPDATE = ("deploy", "update_config")
_STOP_FIRST: Keys = {(*_UPDATE, "order"): "stop-first"}
_SINCE = {"order": 4, "start_period": 4, "preferences": 3}
"""The minor version of the Compose format that has added a key."""
_RELEASE_VARIABLE = re.compile("(?i)(TAG|VERSION|IMAGE|RELEASE|COMMIT|BUILD|SHA)(_|$)")
_NOT_TWICE = "it may hold state, so two of its tasks must not run side by side"
_IF_STATELESS = f"none: {_NOT_TWICE}. If it has none, say state: none under applications"
_IF_SERVER = (
    "it may be a one-off command, which a change could repeat; audit.one_shot lists those. "
    "If it is a server"
)
_IF_CAPACITY = "if your nodes have the ports and resources for one more task (--on checks that)"
_ADVICE = {
    "managers": "use three managers, or five, of which no zone or rack has the majority",
    "no-room": "add a node that may run it, or reserve less",
    "never-starts": "change the service or the cluster: simswarm check says what is wrong",
    "quorum": "pin each member to a node of its own; move its data there first",
    "update-stuck": "use order: stop-first, or leave room for one more task",
}


@dataclass(frozen=True)
class Pin:
    """A label for the node that has the data of some services."""

    label: str
    services: tuple[str, ...]
    node: str
    """The node that gets it in the trial."""
    readers: tuple[str, ...] = ()
    """Services that only read the data, and must run there too."""

    @property
    def keys(self) -> Keys:
        """The constraint for each of these services."""
        return {("deploy", "placement", "constraints"): [f"node.labels.{self.label} == true"]}


@dataclass(frozen=True)
class Proposal:
    """A change that may end a finding, or advice if it has no keys."""

    words: str
    keys: Keys = field(default_factory=dict)
    price: tuple[str, ...] = ()
    """The costs that no experiment shows."""
    pin: Pin | None = None

    @property
    def needs_room(self) -> bool:
        """True if the service has more tasks with it, at least for a while."""
        return ("deploy", "replicas") in self.keys or "start-first" in self.keys.values()


def proposals(setup: Setup, found: Sequence[Finding]) -> dict[Key, Proposal]:
    """Return a proposal for each finding."""
    losing = [one.service for one in found if one.check == "data-left-behind" and one.service]
    pins = {name: pin for pin in _pins(setup, losing) for name in pin.services}
    result = {}
    for finding in found:
        if finding.check in _ADVICE:
            result[finding.key] = Proposal(_ADVICE[finding.check])
            continue
        profile = setup.profiles[finding.service or ""]
        proposal = _proposal(setup, finding, profile, pins.get(profile.name))
        if proposal.keys and profile.may_run_once:
            proposal = Proposal(f"{_IF_SERVER}: {proposal.words}")
        elif any(map(_restarts_tasks, proposal.keys)) and not _keeps_data_in_restart(
            setup, profile, gets_pin=profile.name in pins
        ):
            proposal = Proposal(f"{UNSAFE}: {proposal.words}")
        result[finding.key] = proposal
    return result


def _keeps_data_in_restart(setup: Setup, profile: Profile, *, gets_pin: bool) -> bool:
    """Return True if a new task of a service is sure to have the data, and to have it alone.

    This doesn't ask the experiments: they may rest on made-up labels, or not have run at all.
    """
    storage = profile.storage
    if gets_pin or not profile.may_hold_state:
        return True
    if storage.lacks_volume or storage.unnamed or storage.seems_shared:
        return False
    if not storage.has_data_mount:
        return not (storage.is_store or profile.quorum)
    if (profile.spec.update or UpdateConfig()).order == UpdateOrder.START_FIRST:
        return False
    if not storage.local or not profile.is_replicated:
        return True
    return len(profile.nodes) == 1 and (setup.subject.is_cluster_known or profile.names_its_node)


def _restarts_tasks(path: tuple[str, ...]) -> bool:
    return path[0] == "healthcheck" or path[1] == "restart_policy"


def _is_capacity_unknown(setup: Setup, profile: Profile) -> bool:
    """Return True if one more task needs a port or resources, and the nodes are made up."""
    task = profile.spec.task
    needs_capacity = bool(tasks_per_node(profile.spec)) or task.reservations != Resources()
    return needs_capacity and not setup.subject.is_cluster_known


def _uses_host_network(profile: Profile) -> bool:
    """Return True if two tasks on one node would compete for a port, unknown to the scheduler."""
    return any(network.target == "host" for network in profile.spec.task.networks)


def _proposal(setup: Setup, finding: Finding, profile: Profile, pin: Pin | None) -> Proposal:
    keys: Keys
    match finding.check:
        case "data-left-behind":
            return _for_data(profile, pin)
        case "broken-release" | "deploy-loses-requests":
            return _for_releases(setup, profile, rolls_back=finding.check == "broken-release")
        case "two-writers":
            return Proposal("order: stop-first", _STOP_FIRST)
        case "never-restarted":
            return _for_restarts(profile.restart)
        case "slow-start":
            period: Duration = max(MINUTE, 3 * setup.start_up_time(profile.name))
            keys = {("healthcheck", "start_period"): format_duration(period)}
            price = "its tasks restart once", "a task that never gets healthy is stopped later"
            return Proposal(f"a start_period of {format_duration(period)}", keys, price)
        case "single-zone" if finding.severity == "blip" and _is_of_zone(finding.experiment):
            keys = {("deploy", "placement", "preferences"): [{"spread": "node.labels.zone"}]}
            return Proposal("spread it over zones; that applies from its next deploy on", keys)
    return _for_placement(setup, finding, profile)


def _is_of_zone(experiment: Experiment) -> bool:
    return (
        isinstance(experiment, Crash)
        and experiment.domain is not None
        and experiment.domain.kind == "zone"
    )


def _for_restarts(restart: RestartPolicy) -> Proposal:
    policy = {}
    if restart.condition != RestartCondition.ANY:
        policy["condition"] = "any"
    if restart.max_attempts and restart.window is None:
        policy["window"] = format_duration(WINDOW)
    if not policy:
        return Proposal("remove max_attempts")
    keys: Keys = {("deploy", "restart_policy", key): value for key, value in policy.items()}
    return Proposal(f"restart_policy: {flow(policy)}", keys, ("its tasks restart once",))


def _for_placement(setup: Setup, finding: Finding, profile: Profile) -> Proposal:
    if profile.may_hold_state:
        if finding.severity == "outage" and profile.storage.local:
            return Proposal("none in this file: another node needs the data first")
        storage = profile.storage
        if storage.has_data_mount or storage.is_database or storage.lacks_volume:
            return Proposal("none in this file: that takes a program which replicates its data")
        return Proposal(_IF_STATELESS)
    if finding.severity == "outage":
        return Proposal("let more nodes satisfy its constraints, and run two replicas")
    if profile.tasks > 1 or not profile.is_replicated:
        return Proposal("spread its tasks again after a patch: docker service update --force")
    if _uses_host_network(profile):
        return Proposal("replicas: 2 with max_replicas_per_node: 1, if two nodes may run it")
    if _is_capacity_unknown(setup, profile):
        return Proposal(f"replicas: 2, {_IF_CAPACITY}")
    return Proposal("replicas: 2", {("deploy", "replicas"): 2}, ("one more task",))


def _for_data(profile: Profile, pin: Pin | None) -> Proposal:
    if pin is not None:
        words = (
            "find the node that runs the task now (docker service ps), label that node alone, and "
            "pin the service to it. On any other node it starts empty"
        )
        keys = pin.keys
        price = [f"{name}, which reads the data, is pinned too" for name in pin.readers]
        if profile.quorum:
            price.append("members that share a node now stay together: move one with its data")
        if (profile.spec.update or UpdateConfig()).order == UpdateOrder.START_FIRST:
            keys = {**keys, **_STOP_FIRST}
            price.append("order: stop-first, or two tasks would share the data during a deploy")
        return Proposal(words, keys, tuple(price), pin)
    if profile.storage.lacks_volume or profile.storage.unnamed:
        return Proposal("back up its data, then restore it into a named volume on a pinned node")
    if profile.tasks == 1 and profile.may_run_once:
        return Proposal(f"{_IF_SERVER}: pin it to the node that has its data (docker service ps)")
    if profile.tasks == 1:
        return Proposal(
            "other services write to its data too: bring all their data to one node, then pin "
            "them all to that node"
        )
    if profile.storage.is_store:
        return Proposal(
            "back up each task's data; then make each task a service, pinned to its node"
        )
    return Proposal("merge the copies of its data; then use shared storage, or pin all its tasks")


def _pins(setup: Setup, losing: Sequence[str]) -> Iterator[Pin]:
    """Yield a pin for each group of single tasks that share data."""
    groups: list[list[Profile]] = []
    with_data = [one for one in setup.profiles.values() if one.storage.local and one.is_replicated]
    for profile in with_data:
        sharing = [
            group
            for group in groups
            if any(set(one.storage.local) & set(profile.storage.local) for one in group)
        ]
        groups = [group for group in groups if group not in sharing]
        groups.append([*(one for group in sharing for one in group), profile])
    taken: list[str] = []
    for group in groups:
        nodes = [node for node in setup.nodes if all(node in member.nodes for member in group)]
        if not nodes or not _can_pin_together(group, losing):
            continue
        assert setup.baseline is not None
        label, now = _choose_label(setup, group), setup.baseline.services[group[0].name].nodes
        # After an earlier audit, a node may have the label already.
        machines = setup.subject.scenario.cluster.machines
        labelled = [machine.name for machine in machines if label in dict(machine.labels)]
        taken.append(min(labelled or nodes, key=lambda node: (taken.count(node), node not in now)))
        names = tuple(member.name for member in group)
        yield Pin(label, names, taken[-1], tuple(_readers(setup, group, taken[-1])))


def _can_pin_together(group: Sequence[Profile], losing: Sequence[str]) -> bool:
    """Return True if one label can keep all writers of some data with all of their data.

    A writer that is pinned already may be on another node. A writer with further data of its own
    would leave that data behind when it joins the others.
    """
    return all(
        member.name in losing
        and member.tasks == 1
        and not (member.may_run_once or member.storage.unnamed or member.storage.lacks_volume)
        and set(member.storage.local) == set(group[0].storage.local)
        for member in group
    )


def _choose_label(setup: Setup, group: Sequence[Profile]) -> str:
    """Return a node label that no other stack gets, and that stays the same across releases.

    Node labels belong to the whole swarm, and the name under which the stack is deployed is
    unknown. So the label has a hash of the files' absolute paths, of the services (CI checks all
    projects out at one path), and of the variables (one file may serve staging and production).

    The first digits cover only paths and variables. They show whether an earlier override belongs
    to this deployment, whose label must stay, or was copied with the project to start another.
    """
    subject, profile = setup.subject, group[0]
    images = {name: service.spec.task.container.image for name, service in setup.profiles.items()}
    deployment = (
        [os.path.abspath(source.document.file) for source in subject.sources],
        sorted(
            (name, value)
            for name, value in subject.scenario.variables.items()
            if not is_secret(name, value) and not _names_release(name, value, images.values())
        ),
    )
    marker = f"-data-{_hash(deployment)[:4]}"
    earlier = {label for member in group if (label := subject.earlier_labels.get(member.name))}
    if len(earlier) == 1 and marker in (kept := earlier.pop()):
        return kept
    identity = (
        deployment,
        sorted((name, repository(image)) for name, image in images.items()),
        profile.name,
        sorted(map(str, profile.storage.local)),
    )
    return re.sub(r"[^a-z0-9_-]", "-", f"{profile.name}{marker}{_hash(identity)[:6]}".lower())


def _names_release(name: str, value: str, images: Iterable[str]) -> bool:
    """Return True if a variable selects an image's version, rather than a stage: `app:staging`."""
    is_version = _RELEASE_VARIABLE.search(name) is not None and any(map(str.isdigit, value))
    return is_version and any(value in image for image in images)


def _hash(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()


def _readers(setup: Setup, writers: Sequence[Profile], node: str) -> Iterator[str]:
    """Yield the services without data of their own that read that of others, and can join them."""
    data = {one for writer in writers for one in writer.storage.local}
    for one in setup.profiles.values():
        fits = node in one.nodes and one.is_replicated and nodes_needed(one.spec) == 1
        can_move = not (one.storage.is_writable or one.storage.is_store or one.may_run_once)
        if fits and can_move and data & set(one.storage.read):
            yield one.name


def _for_releases(setup: Setup, profile: Profile, *, rolls_back: bool) -> Proposal:
    storage = profile.storage
    if storage.has_data_mount or storage.is_database or storage.lacks_volume:
        if rolls_back:
            return Proposal(
                "none that is safe: a rollback may damage its data. Try each release on a copy"
            )
        return Proposal(f"none: {_NOT_TWICE}")
    update = profile.spec.update or UpdateConfig(parallelism=1)
    keys: dict[tuple[str, ...], Any] = {}
    words, price = [], []
    is_capacity_unknown = _is_capacity_unknown(setup, profile)
    needs_own_node = bool(tasks_per_node(profile.spec)) or _uses_host_network(profile)
    can_overlap = not (profile.may_hold_state or needs_own_node or is_capacity_unknown)
    # Adding a health check replaces the tasks, which empties a store without a volume.
    check_helps = (can_overlap or rolls_back or profile.tasks > 1) and _keeps_data_in_restart(
        setup, profile, gets_pin=False
    )
    if not profile.has_health_check and profile.route and check_helps:
        keys |= {_TEST: YOUR_COMMAND, ("healthcheck", "interval"): "5s"}
        keys["healthcheck", "start_period"] = "60s"
        words.append("a health check")
    if can_overlap and update.order != UpdateOrder.START_FIRST:
        keys[*_UPDATE, "order"] = "start-first"
        words.append("order: start-first")
        price.append("two versions run side by side during a deploy")
    elif not can_overlap and profile.tasks > 1 and not 0 < update.parallelism < profile.tasks:
        keys[*_UPDATE, "parallelism"] = 1
        words.append("parallelism: 1")
    if rolls_back and update.failure_action != FailureAction.ROLLBACK:
        keys[*_UPDATE, "failure_action"] = "rollback"
        words.append("failure_action: rollback")
    if rolls_back and (update.monitor or 0) < 2 * BROKEN_FOR:
        keys[*_UPDATE, "monitor"] = format_duration(2 * BROKEN_FOR)
        words.append(f"monitor: {format_duration(2 * BROKEN_FOR)}")
    if not rolls_back and profile.is_polled and (label := _virtual_ip_label(profile)):
        keys["deploy", "labels", label] = "true"
        words.append(f"the label {label}")
        price.append("Traefik leaves the choice of a task to Swarm")
    if keys:
        return Proposal(", ".join(words), keys, tuple(price))
    if profile.may_hold_state and profile.tasks == 1:
        return Proposal(_IF_STATELESS)
    if is_capacity_unknown and update.order != UpdateOrder.START_FIRST and profile.tasks == 1:
        return Proposal(f"a health check and order: start-first, {_IF_CAPACITY}")
    return Proposal("none found; docs/how-to/deploy.md has further causes")


def _virtual_ip_label(profile: Profile) -> str:
    """Return the label that makes Traefik use the virtual IP; empty if that would do harm, or if
    the labels are those of its version 1."""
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
    """The keys of some proposals, by who writes them."""

    override: Mapping[str, Json]
    """By service: the keys for the override file."""
    by_hand: Mapping[str, Json]
    """By service: the keys that only the user can write."""
    version: str | None
    """The `version` that the stack needs for all of them."""
    pins: tuple[Pin, ...]

    @property
    def labels(self) -> dict[str, str]:
        """The node that gets each label in a trial."""
        return {pin.label: pin.node for pin in self.pins}

    @property
    def complete(self) -> dict[str, Json]:
        """All keys, by service."""
        return _merged(self.override, self.by_hand)


def changes(chosen: Iterable[tuple[str, Proposal]], version: str | None) -> Changes:
    """Put proposals together, each with its service, for a stack of some `version`."""
    override: Json = {}
    by_hand: Json = {}
    needed = minor = _minor(version)
    pins: dict[Pin, None] = {}
    for service, proposal in chosen:
        for path, value in proposal.keys.items():
            since = _SINCE.get(path[-1], 0)
            needed = max(needed, since)
            nested = _nested((service, *path), value)
            if since > minor or (path[0] == "healthcheck" and _TEST in proposal.keys):
                by_hand = _merged(by_hand, nested)
            else:
                override = _merged(override, nested)
        if proposal.pin is not None:
            pins[proposal.pin] = None
            for reader, (path, value) in product(proposal.pin.readers, proposal.pin.keys.items()):
                override = _merged(override, _nested((reader, *path), value))
    return Changes(override, by_hand, f"3.{needed}" if needed > minor else version, tuple(pins))


def _minor(version: str | None) -> int:
    """Return the minor number of a Compose version. Older clients take `3` for 3.0."""
    if version is None:
        return max(_SINCE.values())
    minor = version.partition(".")[2]
    return int(minor) if minor.isdecimal() else 0


def _nested(path: Sequence[str], value: Any) -> Json:
    return {path[0]: _nested(path[1:], value) if path[1:] else value}


def _merged(one: Mapping[str, Any], other: Mapping[str, Any]) -> Json:
    result = dict(one)
    for key, value in other.items():
        is_nested = isinstance(value, Mapping) and key in result
        result[key] = _merged(result[key], value) if is_nested else value
    return result
