"""Checks the deploy of a stack over its older version.

These checks report what the change itself causes. A risk of every deploy, such as an unpinned
database that may move, is found by the other experiments in both versions.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from typing import NamedTuple

from simswarm.audits.checks.context import is_lack_of_room_certain
from simswarm.audits.checks.doubtful_pins import advise_on_further_node, warn_of_more_room
from simswarm.audits.checks.releases import (
    advise_on_stuck_update,
    has_interrupted_quorum,
    report_restart_of_all_members,
)
from simswarm.audits.checks.upgrades import (
    VersionChange,
    build_refusing_image,
    find_version_change,
)
from simswarm.audits.experiments.expectations import expect_data_kept
from simswarm.audits.experiments.kinds import Deploy
from simswarm.audits.experiments.observation import FAULT, Effect, Observation
from simswarm.audits.experiments.transition import Change, Transition
from simswarm.audits.experiments.weakness import (
    CONSTRAINTS_KEY,
    UPDATE_KEY,
    ServiceImpact,
    Weakness,
)
from simswarm.audits.services.data_changes import (
    KEEPS_OLD_VOLUME,
    find_abandoned_directories,
    find_continuations,
    is_volume_redefined,
)
from simswarm.audits.services.profiles import Profile
from simswarm.docker.client.deploy import UPDATE_FAILED_TEXT
from simswarm.scenario.programs.service_data import DataDirectory
from simswarm.scenario.programs.storage import describe_location
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.manager.controlapi.services import MODE_CHANGE_TEXT
from simswarm.worlds.sim.machine.known_images import parse_major_version

_REFUSED_OBJECT = re.compile(r"\b(service|secret|config|network) ([^\s:]+):")
_ERROR_PREFIX = re.compile(r"Error response from daemon: |rpc error: code = \w+ desc = ")


class DeployWeakness(NamedTuple):
    """A weakness of the deploy, with advice. No override is safe, since the change is intended."""

    service: str
    weakness: Weakness
    advice: str
    images: JsonObject | None = None
    """The behavior of the new images that the finding's scenario needs to show the weakness."""


class Review(NamedTuple):
    """A change to a service with data that only its user can judge. It never fails an audit."""

    service: str
    keys: tuple[str, ...]
    """The keys of the stack file that change, such as `image`."""

    def __str__(self) -> str:
        return f"review: {self.service} keeps data, and these keys change: {', '.join(self.keys)}"


def check_deploy(
    transition: Transition, observation: Observation, fitting: Collection[str]
) -> Iterator[DeployWeakness]:
    """Yield the weaknesses that the deploy has revealed.

    `fitting` are the services whose new version runs all its tasks if no old task is in the way.
    """
    if is_refusal_certain(transition, observation.refusal):
        yield _report_refusal(transition, observation.refusal)
    for name, effect in observation.services.items():
        change = transition.changes.get(name)
        if change is None or change.before.spec == change.after.spec:
            continue
        if effect.pending:
            if is_placement_certain(transition, change.after):
                yield _report_stuck_update(change, effect, fits=name in fitting)
        elif effect.is_unallocated:
            yield _report_unallocated_task(name, effect)
        elif not observation.refusal:
            yield from _check_data(transition, change, effect)
            yield from _check_quorum(transition, change, effect)


def _check_quorum(
    transition: Transition, change: Change, effect: Effect
) -> Iterator[DeployWeakness]:
    """Yield a weakness if the deploy restarts so many members that they lose their quorum."""
    restarted = [
        name
        for name in change.after.quorum
        if (member := transition.changes.get(name))
        and member.before.spec.task != member.after.spec.task
    ]
    is_first = restarted[:1] == [change.after.name]  # One finding covers all members.
    if is_first and len(restarted) > 1 and has_interrupted_quorum(change.after, effect):
        message = f"this deploy restarts {', '.join(restarted)} at once, so they lose their quorum"
        weakness = report_restart_of_all_members(change.after, effect)._replace(message=message)
        yield DeployWeakness(change.after.name, weakness, "change one member per deploy")


def is_refusal_certain(transition: Transition, error: str) -> bool:
    """Return True if Docker has refused the deploy, and not just because of a placeholder file."""
    versions = transition.old.audit_input, transition.new.audit_input
    kinds = {file.kind for version in versions for file in version.missing.files}
    return bool(error) and not any(f"{UPDATE_FAILED_TEXT} {kind}" in error for kind in kinds)


def is_placement_certain(transition: Transition, profile: Profile) -> bool:
    """Return True if a task that finds no node would find none on the real cluster either."""
    audit_input = transition.new.audit_input
    if not profile.nodes:
        return audit_input.has_known_nodes(profile.spec)
    return is_lack_of_room_certain(audit_input, profile)


# ── refused and stuck updates ────────────────────────────────────────────────────────────────


def _report_refusal(transition: Transition, error: str) -> DeployWeakness:
    match = _REFUSED_OBJECT.search(error)
    kind, refused = match.groups() if match else ("", "")
    profiles = transition.new.profiles
    users = (name for name in profiles if refused in _list_names(profiles[name], kind))
    name = next(users, next(iter(profiles)))
    keys: tuple[str, ...] = () if kind in ("", "service") else (f"{kind}s",)
    if MODE_CHANGE_TEXT in error:
        keys = "deploy", "mode"
        advice = "remove the service before the deploy (docker service rm), or rename it"
    elif kind in ("secret", "config"):
        advice = f"give the {kind} a new name, since Docker can't change its content"
    else:
        advice = "undo this part of the change, or first remove what it conflicts with"
    weakness = Weakness(
        "update-stuck",
        f"Docker refuses this deploy, so {name} is not updated",
        _ERROR_PREFIX.sub("", error),
        keys,
        expectation={"name": "the stack is deployed", "converged": {"after": FAULT}},
    )
    return DeployWeakness(name, weakness, advice)


def _list_names(profile: Profile, kind: str) -> list[str]:
    """Return the names of the secrets, configs or networks of a service, or else its own name."""
    task = profile.spec.task
    match kind:
        case "secret":
            return [reference.name for reference in task.container.secrets]
        case "config":
            return [reference.name for reference in task.container.configs]
        case "network":
            return [network.target for network in task.networks]
    return [profile.name]


def _report_stuck_update(change: Change, effect: Effect, *, fits: bool) -> DeployWeakness:
    name = change.after.name
    keys: tuple[str, ...]
    if not change.after.nodes:
        keys = CONSTRAINTS_KEY
        advice = "label a node before the deploy, or correct the constraint"
    elif change.leaves_old_server_running and fits:
        keys = ("deploy",)
        advice = f"{_advise_on_old_server(change)}; with room for both, they can damage the data"
    elif change.after.safety.starts_first and fits:
        keys = UPDATE_KEY
        advice = advise_on_stuck_update(change.after)
    else:
        keys = ("deploy",)
        advice = f"{advise_on_further_node(change.after)}, or lower what the tasks need"
        advice += warn_of_more_room(change.after)
    impact = f", and {name} stays down" if effect.is_down else ""
    weakness = Weakness(
        "update-stuck",
        ServiceImpact("this deploy", name, f"never completes{impact}"),
        f"a new task cannot be scheduled: {effect.pending}",
        keys,
        expectation={"converged": {"service": name, "after": FAULT}},
    )
    return DeployWeakness(name, weakness, advice)


def _report_unallocated_task(name: str, effect: Effect) -> DeployWeakness:
    cause = "a new task gets no address, as happens if another network has the same subnet"
    advice = "use a free subnet, or remove the old network first"
    if effect.full_network:
        cause = f"a new task gets no address: network {effect.full_network} has no free address"
        advice = "use a network with a new name and a larger subnet, or run fewer tasks at once"
    weakness = Weakness(
        "update-stuck",
        ServiceImpact("this deploy", name, "never completes"),
        cause,
        ("networks",),
        expectation={"converged": {"service": name, "after": FAULT}},
    )
    return DeployWeakness(name, weakness, advice)


# ── data ─────────────────────────────────────────────────────────────────────────────────────


def _check_data(transition: Transition, change: Change, effect: Effect) -> Iterator[DeployWeakness]:
    if not effect.nodes:
        return
    if change.leaves_old_server_running and change.before.name in effect.rivals:
        yield _report_two_servers(transition, change)
    if versions := find_version_change(change):
        yield _report_major_upgrade(transition, change, versions)
    if abandoned := _find_abandoned_directory(change):
        yield _report_abandoned_directory(transition, change, effect, abandoned)
    elif moved := find_moved_mount(change):
        if _is_same_program(change):
            yield _report_moved_mount(transition, change, effect, moved)
    elif change.may_move_from_data and not change.common_nodes:
        yield _report_moved_pin(transition, change, effect)
    elif change.leaves_old_server_running and change.before.name not in effect.rivals:
        yield _report_renamed_unpinned_service(transition, change, effect)


def _find_abandoned_directory(change: Change) -> DataDirectory | None:
    before, after = change.before.storage.data, change.after.storage.data
    for directory in find_abandoned_directories(before, after):
        # An unknown program may only have read its mount all along.
        if directory.is_exact or not _is_now_read_only(change, directory):
            return directory
    return None


def _is_now_read_only(change: Change, directory: DataDirectory) -> bool:
    """Return True if the new version has the mount of an old directory, but with `:ro`."""
    mount = directory.location.mount
    mounts = change.after.spec.task.container.mounts
    return mount is not None and any(
        new.read_only and (new.source, new.target) == (mount.source, mount.target) for new in mounts
    )


def list_reviews(transition: Transition) -> Iterator[Review]:
    """Yield a review for each service that keeps its data, but runs with other settings."""
    for name, change in transition.changes.items():
        data = change.before.storage.data
        keeps_data = not data.is_in_memory and any(
            directory in change.kept_directories or _is_now_read_only(change, directory)
            for directory in data.persistent
            if directory.content != "logs"
        )
        old, new = map(_get_reviewed_settings, (change.before, change.after))
        if keeps_data and (keys := tuple(key for key in new if new[key] != old[key])):
            yield Review(name, keys)


def _get_reviewed_settings(profile: Profile) -> dict[str, object]:
    """Return the settings that can change what a program does with its data, by stack file key."""
    container = profile.spec.task.container
    return {
        "image": container.image,
        "entrypoint": container.command,
        "command": container.args,
        "environment": set(container.env),
        "user": container.options.user,
        "hostname": container.hostname,
        "volumes": set(container.mounts),
        "configs": set(container.configs),
        "replicas": profile.spec.mode,
    }


def find_moved_mount(change: Change) -> DataDirectory | None:
    """Return a mount with data that has a new target, to which nothing directs the program."""
    container = change.after.spec.task.container
    settings = " ".join((*container.command, *container.args, *container.env))
    for old in change.kept_directories:
        continuations = find_continuations(old, change.after.storage.data)
        is_moved = all(
            not new.is_exact
            and new.location.address == old.location.address
            and new.path.rstrip("/") != old.path.rstrip("/")
            and new.path.rstrip("/") not in settings
            for new in continuations
        )
        if is_moved and old.content != "logs":
            return old
    return None


def _is_same_program(change: Change) -> bool:
    """Return True if neither a new image nor a new config can have moved the program's data."""
    old, new = change.before.spec.task.container, change.after.spec.task.container
    return (old.image, old.configs) == (new.image, new.configs)


def describe_moved_mounts(transition: Transition) -> Iterator[str]:
    """Yield an assumption for each mount whose new target may belong to a new program."""
    for name, change in transition.changes.items():
        if (moved := find_moved_mount(change)) and not _is_same_program(change):
            yield f"assumed: the new version of {name} no longer expects its data at {moved.path}"


def _needs_dump_and_restore(change: Change) -> bool:
    """Return True if the new server would refuse the old files even at their old path."""
    images = (profile.spec.task.container.image for profile in (change.before, change.after))
    majors = set(map(parse_major_version, images)) - {None}
    return change.after.storage.data.image.refuses_other_versions and len(majors) > 1


def _report_abandoned_directory(
    transition: Transition, change: Change, effect: Effect, old: DataDirectory
) -> DeployWeakness:
    name = change.after.name
    where = describe_location(old)
    directories = change.after.storage.data.directories
    in_place = [new for new in directories if new.path == old.path]
    own = [new for new in directories if new.is_exact and old.is_exact]
    own.sort(key=lambda new: new.path != old.path)
    new = next(iter(own or in_place), None)
    advice = f"keep the old mount, or stop {change.before.name} and copy the data first"
    if _is_now_read_only(change, old):
        cause = f"the {where} is now mounted read-only"
        advice = "keep the mount writable"
    elif new is not None and new.path != old.path:
        cause = f"the new version keeps its data in {new.path} instead of {old.path}"
        advice = f"keep the old path, or stop {change.before.name} and migrate the data first"
        if _needs_dump_and_restore(change):
            advice = "keep the old version, or dump the data and restore it into the new one"
    elif new is None and old.location.mount in change.after.spec.task.container.mounts:
        cause = f"the {where} is still mounted, but the new version keeps no data in {old.path}"
    elif new is None or new.location.scope == "container":
        cause = f"the {where} is no longer mounted at {old.path}"
    elif describe_location(new) == where:
        cause = f"{old.path} now refers to other storage, or to another part of the {where}"
    else:
        cause = f"{old.path} is now the {describe_location(new)} instead of the {where}"
    assumptions = ["nobody has copied the data"]
    if not old.is_exact:
        assumptions.append(f"{old.path} holds data")
    weakness = _build_data_loss(transition, change, effect, cause, ("volumes",), assumptions)
    if is_volume_redefined(old, change.after.storage.data):
        weakness = weakness._replace(
            message=f"this deploy can start {name} without its data",
            cause=f"{cause}; {KEEPS_OLD_VOLUME}",
        )
        advice = (
            f"keep the old options, or rename the volume, stop {change.before.name}, and copy the "
            "data to the new volume before the deploy"
        )
    return DeployWeakness(name, weakness, advice)


def _report_major_upgrade(
    transition: Transition, change: Change, versions: VersionChange
) -> DeployWeakness:
    name = change.after.name
    old = versions.old
    new = versions.new
    weakness = Weakness(
        "major-upgrade",
        f"after this deploy, {name} refuses to start",
        f"PostgreSQL {new} can't use the data directory of PostgreSQL {old}",
        ("image",),
        assumptions=("nobody has migrated the data",),
        expectation=_expect_no_new_task(change, f"{name} doesn't start on the data of {old}"),
    )
    advice = f"keep version {old}, or dump the data and restore it into a new volume for {new}"
    return DeployWeakness(name, weakness, advice, build_refusing_image(transition, change))


def _report_moved_mount(
    transition: Transition, change: Change, effect: Effect, old: DataDirectory
) -> DeployWeakness:
    cause = f"the {describe_location(old)} is no longer mounted at {old.path}"
    assumptions = [f"the program still keeps its data in {old.path}"]
    weakness = _build_data_loss(transition, change, effect, cause, ("volumes",), assumptions)
    advice = "keep the old target, or tell the program the new path"
    return DeployWeakness(change.after.name, weakness, advice)


def _report_moved_pin(transition: Transition, change: Change, effect: Effect) -> DeployWeakness:
    added = change.describe_added_constraints()
    where = next(entry for entry in change.kept_directories if entry.location.scope == "node")
    cause = f"{added} moves it to another node; the {describe_location(where)} stays behind"
    assumptions = ["nobody has copied the data"]
    if not transition.new.audit_input.is_cluster_known:
        assumptions.append("the old and the new constraints match different nodes")
    weakness = _build_data_loss(transition, change, effect, cause, CONSTRAINTS_KEY, assumptions)
    advice = f"keep the old constraint, or stop {change.before.name} and copy the data first"
    return DeployWeakness(change.after.name, weakness, advice)


def _report_renamed_unpinned_service(
    transition: Transition, change: Change, effect: Effect
) -> DeployWeakness:
    old = change.before.name
    cause = f"it is a new service to Swarm, which need not place it on the node of {old}"
    weakness = _build_data_loss(transition, change, effect, cause, (), [])
    advice = f"pin it to the node of {old}, and remove {old} before the deploy (docker service rm)"
    return DeployWeakness(change.after.name, weakness, advice)


def _build_data_loss(
    transition: Transition,
    change: Change,
    effect: Effect,
    cause: str,
    keys: tuple[str, ...],
    assumptions: list[str],
) -> Weakness:
    name = change.after.name
    owner = "its data"
    if change.is_renamed:
        owner = f"the data of {change.before.name}"
        assumptions = [f"{name} replaces {change.before.name}", *assumptions]
    return Weakness(
        "data-left-behind",
        f"this deploy starts {name} without {owner}",
        cause,
        keys,
        assumptions=tuple(assumptions),
        expectation=_expect_data_kept(transition, change, effect),
    )


def _expect_data_kept(transition: Transition, change: Change, effect: Effect) -> JsonObject:
    name = change.after.name
    if effect.has_lost_data:
        return expect_data_kept(transition.new, Deploy(), name)
    # `data_kept` follows one service, and accepts its files at any path in the container.
    return _expect_no_new_task(change, f"{name} doesn't start without the data")


def _expect_no_new_task(change: Change, title: str) -> JsonObject:
    name = change.after.name
    if change.is_renamed:
        condition = f"services['{name}'].running == 0"
    else:
        condition = f"services['{name}'].update_state == ''"
    return {"name": title, "always": condition}


def _report_two_servers(transition: Transition, change: Change) -> DeployWeakness:
    old, new = change.before.name, change.after.name
    where = next(entry for entry in change.kept_directories if entry.is_exclusive)
    weakness = Weakness(
        "two-writers",
        f"this deploy runs {old} and {new} on the {describe_location(where)}, which can damage it",
        f"Docker leaves {old} running, and even with --prune doesn't wait for it to stop",
        ("volumes",),
        assumptions=(f"{old} is still running at the time of the deploy",),
        expectation=expect_data_kept(transition.new, Deploy(), new),
    )
    return DeployWeakness(new, weakness, _advise_on_old_server(change))


def _advise_on_old_server(change: Change) -> str:
    old = change.before.name
    return f"remove {old} (docker service rm), and wait until it has stopped before the deploy"
