"""Checks whether the new version of a service can still reach and write the files on its mounts."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator

from simswarm.analysis.audit.checks.data_risks import Caveat, DataRisk, Doubt, Loss
from simswarm.analysis.audit.experiments.transition import Change
from simswarm.analysis.audit.services.data_changes import (
    KEEPS_OLD_VOLUME,
    find_continuations,
    find_first_hostname,
    get_volume_definition,
    is_volume_redefined,
)
from simswarm.analysis.audit.services.profiles import Profile
from simswarm.analysis.audit.services.storage import describe_location
from simswarm.scenario.data_locations import is_inside
from simswarm.scenario.mount_contents import classify_path
from simswarm.scenario.service_data import DataDirectory
from simswarm.swarm.model.specs import Mount

_TUNING_OPTION = re.compile(r"driver_opts\.(o|type|.*(size|iops|throughput|repl).*)", re.IGNORECASE)
"""The driver options that don't select the storage behind a volume."""
_PATH = re.compile(r"""(?:^|[=\s"',]|(?:sqlite3?|file):/*)(/[\w.-][\w./-]*)""")
NOT_DATA = re.compile(
    r"(?<![a-z])(logs?|te?mp(dir)?|cache|conf(ig)?|certs?|sock(et)?|pid|bin|backups?)(?![a-z])"
    r"|\.(sh|py|js|rb|php|jar|ya?ml|toml|ini|pem|crt|key)$",
    re.IGNORECASE,
)
"""Matches a setting or path that names something other than live data."""
_DATA_VARIABLE = re.compile(
    r"(\w+_)?(DATA|STORAGE|UPLOADS?|DB)_?(DIR|DIRECTORY|PATH|ROOT|FOLDER)=/"
)
_CONTAINER_ID = re.compile(r"[0-9a-f]{12}")
"""The host name that Docker gives to a container by default."""


def check_data_access(change: Change) -> Iterator[DataRisk]:
    """Yield the changes to a service's mounts, paths and user that may keep it from its data."""
    for directory in change.before.storage.data.persistent:
        if _may_write(change, directory):
            yield from _check_read_only(change, directory)
    kept = list_written_directories(change)
    for directory in kept:
        yield from _check_driver(change, directory)
        yield from _check_covering_mounts(change, directory)
        yield from _check_known_directory(change, directory)
    if kept:
        yield from _check_user(change, kept[0])
        yield from _check_dropped_slots(change, kept)
        yield from _check_first_hostname(change)
    if kept and not any(directory.is_exact for directory in kept):
        yield from _check_path_settings(change, kept)


def list_written_directories(change: Change) -> list[DataDirectory]:
    """Return the kept directories in which the old version may have written data."""
    return [entry for entry in change.kept_directories if _may_write(change, entry)]


def is_now_read_only(change: Change, directory: DataDirectory) -> bool:
    """Return True if the new version has the mount of an old directory, but with `:ro`."""
    mount, mounts = directory.location.mount, change.after.spec.task.container.mounts
    return mount is not None and any(
        new.read_only and (new.source, new.target) == (mount.source, mount.target) for new in mounts
    )


def _may_write(change: Change, directory: DataDirectory) -> bool:
    """Return True if the old version may have written data that the new version needs."""
    before, after = change.before.storage, change.after.storage
    if before.data.is_in_memory:
        return False
    if directory.is_exact:
        return True
    is_reader = after.has_stateless_image or not after.data.runs_server
    return directory.content in ("data", "certificates") and not is_reader


def _list_new_mounts(change: Change, old: DataDirectory) -> list[Mount]:
    continuations = find_continuations(old, change.after.storage.data)
    return [new.location.mount for new in continuations if new.location.mount is not None]


# ── mounts ───────────────────────────────────────────────────────────────────────────────────


def _check_read_only(change: Change, old: DataDirectory) -> Iterator[DataRisk]:
    if old.location.mount is None or _has_read_only_option(old.location.mount):
        return
    mounts, where = _list_new_mounts(change, old), describe_location(old)
    assumptions: tuple[str, ...] = ()
    if is_now_read_only(change, old) and not mounts:
        cause = f"the {where} is now mounted read-only"
    elif mounts and all(map(_has_read_only_option, mounts)):
        cause = f"the {where} now has the mount option ro"
        assumptions = ("the volume is recreated; a node that has it keeps its old options",)
    else:
        return
    if old.is_exact or old.is_exclusive:
        effect = f"can't write its data in {old.path}"
        yield Loss(effect, cause, "volumes", "keep the mount writable", assumptions)
    elif old.path.startswith("/etc/") or NOT_DATA.search(old.path):
        yield Caveat(f"{change.after.name} doesn't write to {old.path}, which is now read-only")
    else:
        yield Doubt(f"{cause}, and it is unknown whether the program writes to {old.path}")


def _has_read_only_option(mount: Mount) -> bool:
    options = dict(mount.options).get("driver_opts.o", "").split(",")
    modes = [option for option in map(str.strip, options) if option in ("ro", "rw")]
    return modes[-1:] == ["ro"]


def _check_driver(change: Change, old: DataDirectory) -> Iterator[DataRisk]:
    previous = old.location.mount
    if previous is None or previous.kind == "bind":
        return
    before = get_volume_definition(previous)
    is_redefined = is_volume_redefined(old, change.after.storage.data)
    for mount in _list_new_mounts(change, old):
        after = get_volume_definition(mount)
        changed = sorted(key for key in before | after if before.get(key) != after.get(key))
        becomes_read_only = _has_read_only_option(mount) and not _has_read_only_option(previous)
        if keys := [key for key in changed if _may_select_storage(key, before["driver"], old)]:
            cause = (
                f"the {describe_location(old)} has a new {' and '.join(keys)}, so it may refer to "
                "other storage on each node that creates it"
            )
            if is_redefined:
                cause += f"; if so, rename it and copy the data, since {KEEPS_OLD_VOLUME}"
            yield Doubt(cause)
        elif changed and is_redefined and not becomes_read_only:
            yield Caveat(
                f"the volume {previous.source} is the same storage with its new "
                f"{' and '.join(changed)}; a node that already has it keeps the old options"
            )


def _may_select_storage(key: str, driver: str, directory: DataDirectory) -> bool:
    """Return True if a key of a volume's definition may lead to other storage."""
    location = directory.location
    if location.kind != "volume":
        return False
    if driver == "local" and location.scope == "swarm":
        return key == "driver"  # The location's address already identifies the export.
    return not _TUNING_OPTION.fullmatch(key)


def _check_covering_mounts(change: Change, old: DataDirectory) -> Iterator[DataRisk]:
    before, after = change.before.spec.task.container, change.after.spec.task.container
    targets = {posixpath.normpath(mount.target) for mount in before.mounts}
    for mount in after.mounts:
        target = posixpath.normpath(mount.target)
        is_added = target not in targets and mount not in _list_new_mounts(change, old)
        if not is_added or mount.read_only or not is_inside(target, old.path):
            continue
        # Only the target tells what the files under the new mount are.
        is_data = classify_path(target) == "data"
        if is_data and not NOT_DATA.search(target.removeprefix(old.path)):
            yield Doubt(
                f"the new mount at {target} hides any files that the {describe_location(old)} "
                "has there"
            )


# ── the program ──────────────────────────────────────────────────────────────────────────────


def _check_known_directory(change: Change, old: DataDirectory) -> Iterator[DataRisk]:
    """Yield a risk if only the old version is known to keep its data in a directory."""
    new = change.after.storage.data
    if not old.is_exact or any(directory.is_exact for directory in new.directories):
        return
    if new.runs_server and new.image.names:
        yield Doubt(f"its new settings don't show that it still keeps its data in {old.path}")
    else:
        yield Caveat(f"the new program of {change.after.name} uses the data in {old.path}")


def _check_first_hostname(change: Change) -> Iterator[DataRisk]:
    name = find_first_hostname(change.before.storage.data, change.after.storage.data)
    if name is None:
        return
    condition = (
        f"{name} is the current host name of the container of {change.before.name} "
        "(docker exec CONTAINER hostname)"
    )
    if _CONTAINER_ID.fullmatch(name):
        yield Caveat(condition)
    else:
        yield Doubt(f"it starts empty unless {condition}; by default, that is the container's ID")


def _check_dropped_slots(change: Change, kept: list[DataDirectory]) -> Iterator[DataRisk]:
    has_data_per_slot = any(".Task.Slot" in directory.location.name for directory in kept)
    if has_data_per_slot and 0 < change.after.tasks < change.before.tasks:
        yield Caveat(f"the data of the removed replicas of {change.after.name} is no longer needed")


def _check_user(change: Change, directory: DataDirectory) -> Iterator[DataRisk]:
    old, new = (
        profile.spec.task.container.options.user.partition(":")[0]
        for profile in (change.before, change.after)
    )
    if new in (old, "root", "0"):
        return
    # A well-known server switches to its image's named account by itself.
    is_own_account = not old and not new.isdecimal() and change.after.storage.is_store
    if not new or is_own_account:
        user = f"the user {new}" if new else "the image's default user"
        yield Caveat(f"{user} can write the files of {change.after.name} in {directory.path}")
    else:
        yield Doubt(
            f"it now runs as user {new}, who may have no access to the files in {directory.path}"
        )


def _check_path_settings(change: Change, kept: list[DataDirectory]) -> Iterator[DataRisk]:
    """Yield a doubt if an unknown program is directed away from the files that it has used."""
    before, after = _find_named_paths(change.before), _find_named_paths(change.after)
    for address, path in before.items():
        if address not in after and any(is_inside(path, directory.path) for directory in kept):
            if path in _list_setting_paths(change.after):
                yield Doubt(f"its settings still name {path}, but the mount that held it changes")
            else:
                yield Doubt(f"its settings no longer name {path}, which may hold data")
            return
    old_variables = change.before.spec.task.container.env
    for variable in change.after.spec.task.container.env:
        if variable in old_variables or not _DATA_VARIABLE.match(variable):
            continue
        name, _, path = variable.partition("=")
        if posixpath.normpath(path) not in after.values() and not NOT_DATA.search(name):
            yield Doubt(f"{name} now names {path}, which is on none of its data mounts")


def _find_named_paths(profile: Profile) -> dict[str, str]:
    """Return the paths on data mounts that variables or arguments name, by their addresses."""
    paths = {}
    for path in _list_setting_paths(profile):
        for directory in profile.storage.data.persistent:
            below = path.removeprefix(directory.path.rstrip("/"))
            if is_inside(path, directory.path) and not NOT_DATA.search(below):
                paths[directory.location.address + below] = path
    return paths


def _list_setting_paths(profile: Profile) -> Iterator[str]:
    container = profile.spec.task.container
    settings = [text for text in container.env if not NOT_DATA.search(text.partition("=")[0])]
    settings.append(container.options.directory)
    for setting in (*settings, *container.command[1:], *container.args):
        yield from map(posixpath.normpath, _PATH.findall(setting))
