"""Compares the versions of a service with data before and after a deploy."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from simswarm.analysis.audit.experiments.transition import Change, Transition
from simswarm.analysis.audit.services.profiles import Profile
from simswarm.runner.results.result import Json
from simswarm.swarm.model.image_names import repository
from simswarm.worlds.sim.machine.known_images import parse_major_version

_LAST_TWO_PART_VERSION = 9
"""Until PostgreSQL 9.6, the first two numbers of a version were the major version."""
_VERSION = re.compile(r":v?(\d{1,4}(?:\.\d{1,4}){0,2})(?![\da-f])[^/]*$")
"""The version at the start of a tag. A commit hash, such as `9f3a1c2`, has none."""
_MYSQL_WITHOUT_DOWNGRADES = range(34)
"""The patch releases of MySQL 8.0 that don't support the data of a later one."""


class VersionChange(NamedTuple):
    """Another version of a program on the data directory of the old one.

    If a tag names no version, such as `latest`, the image stands for the version.
    """

    old: str
    new: str
    is_refused: bool
    """True if the new server is certain to refuse the data."""
    is_unsupported: bool = False
    """True if the new server is likely to refuse or damage the data."""


def find_version_change(change: Change) -> VersionChange | None:
    """Return a change of a service's version or program that its data may not survive."""
    found = _find_database_change(change)
    if found and (found.is_refused or found.is_unsupported):
        return found
    other = _find_change_on_kept_data(change)
    if other and other.is_unsupported:
        return other
    return found or other


def _find_change_on_kept_data(change: Change) -> VersionChange | None:
    """Return a downgrade of any image with data, or another major version of a well-known server.

    Only the downgrade of a well-known server, or its replacement by another one, is unsupported.
    """
    storage = change.after.storage
    if not change.kept_directories or storage.has_stateless_image or storage.data.image.proxy:
        return None
    old, new = (profile.spec.task.container.image for profile in (change.before, change.after))
    programs = [profile.storage.data.image.server for profile in (change.before, change.after)]
    if all(programs) and programs[0][0] != programs[1][0] and storage.data.runs_server:
        # For example, Valkey 8 can't read the files of Redis 7.4.
        return VersionChange(old, new, is_refused=False, is_unsupported=True)
    # The registry and the namespace may change, as with a mirror.
    if repository(old).rpartition("/")[2] != repository(new).rpartition("/")[2]:
        return None
    downgrade = _find_downgrade(change)
    is_known_server = storage.data.image.holds is not None and storage.data.runs_server
    if is_known_server:
        return downgrade or _find_major_change(old, new)
    return None if downgrade is None else downgrade._replace(is_unsupported=False)


def _find_major_change(old_image: str, new_image: str) -> VersionChange | None:
    """Return the change if the tags name different major versions, or only one names a version."""
    old, new = _parse_version(old_image), _parse_version(new_image)
    if old[:1] == new[:1]:
        return None
    return VersionChange(
        str(old[0]) if old else old_image, str(new[0]) if new else new_image, is_refused=False
    )


def _find_database_change(change: Change) -> VersionChange | None:
    profiles = change.before, change.after
    old, new = map(_find_major_version, profiles)
    if not all(profile.storage.data.runs_server for profile in profiles):
        return None
    if not any(directory.is_exclusive for directory in change.kept_directories):
        return None
    images = [profile.spec.task.container.image for profile in profiles]
    facts = [profile.storage.data.image for profile in profiles]
    has_public_tags = all(image.needs_manual_upgrade for image in facts)
    refuses_any_change = all(image.refuses_other_versions for image in facts)
    is_database = has_public_tags or all(profile.storage.is_database for profile in profiles)
    is_same_database = is_database and repository(images[0]) == repository(images[1])
    # Docker ignores the tag of an image with a digest.
    are_versions_certain = has_public_tags and not any("@" in image for image in images)
    if has_public_tags and not refuses_any_change:
        if facts[0].names != facts[1].names:  # such as MariaDB after MySQL
            return VersionChange(images[0], images[1], is_refused=False, is_unsupported=True)
        if (old == new or not are_versions_certain) and (downgrade := _find_downgrade(change)):
            if downgrade.is_unsupported and are_versions_certain and facts[1].refuses_downgrades:
                old, new = (".".join(map(str, _parse_version(image))) for image in images)
                return VersionChange(old, new, is_refused=True)
            return downgrade
    if old == new or not (refuses_any_change or is_same_database):
        return None
    if old is None or new is None:
        return VersionChange(old or images[0], new or images[1], is_refused=False)
    is_incompatible = refuses_any_change or float(new) < float(old)
    return VersionChange(old, new, is_refused=are_versions_certain and is_incompatible)


def describe_version_changes(transition: Transition) -> Iterator[str]:
    """Yield an assumption for each new version that may or may not accept the old data."""
    for name, change in transition.changes.items():
        versions = find_version_change(change)
        if versions and not (versions.is_refused or versions.is_unsupported):
            yield (
                f"assumed: {name} can use its data after the version change from {versions.old} "
                f"to {versions.new}; check its upgrade notes"
            )


def describe_unsupported_changes(transition: Transition) -> Iterator[str]:
    """Yield a "not checked" line for each new server that is unlikely to accept the old data."""
    for name, change in transition.changes.items():
        if (versions := find_version_change(change)) and versions.is_unsupported:
            yield (
                f"whether {name} can use its data after the change from {versions.old} to "
                f"{versions.new}: a server rarely supports the files of a later version or of "
                "another program; dump the data, and restore it into a new volume"
            )


def build_refusing_image(transition: Transition, change: Change) -> Json:
    """Return the entry of `images` with which the new version exits instead of serving.

    The result is empty if the old stack runs that image too, because it has to start there.
    """
    key = transition.new.get_image_key(change.after.name)
    if any(transition.old.get_image_key(name) == key for name in transition.old.profiles):
        return {}
    return {key: {"listen": "never", "exit": {"after": "1s", "code": 1}}}


def _find_downgrade(change: Change) -> VersionChange | None:
    """Return the change if it lowers the version. Only patch releases are usually compatible."""
    images = [profile.spec.task.container.image for profile in (change.before, change.after)]
    old, new = map(_parse_version, images)
    length = min(len(old), len(new))  # The tag `8` may stand for any 8.x.
    if new[:length] >= old[:length]:
        return None
    facts = change.after.storage.data.image
    is_mysql_8_0 = "mysqld" in facts.server and new[:2] == (8, 0)
    # Since PostgreSQL 10, the second number is the patch release.
    series = 1 if facts.refuses_other_versions and new[0] > _LAST_TWO_PART_VERSION else 2
    is_unsupported = new[:series] != old[:series] or (
        is_mysql_8_0 and new[2] in _MYSQL_WITHOUT_DOWNGRADES
    )
    return VersionChange(images[0], images[1], is_refused=False, is_unsupported=is_unsupported)


def _parse_version(image: str) -> tuple[int, ...]:
    version = _VERSION.search(image.partition("@")[0])
    return tuple(map(int, version[1].split("."))) if version else ()


def _find_major_version(profile: Profile) -> str | None:
    image, data = profile.spec.task.container.image, profile.storage.data
    major = parse_major_version(image)
    if major is None:
        return None
    if not data.image.refuses_other_versions or major > _LAST_TWO_PART_VERSION:
        return str(major)
    # Any other low number is the version of an extension, or of a private build.
    version = re.search(r"(?::|\bpg)(9\.\d)", image)
    return version[1] if version else None
