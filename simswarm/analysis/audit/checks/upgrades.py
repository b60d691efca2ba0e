"""Compares the major versions of a database before and after a deploy."""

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
_MINOR_VERSION = re.compile(r":v?\d+\.(\d+)")


class VersionChange(NamedTuple):
    """A new major version of a database on the data directory of the old one.

    If a tag names no version, such as `latest`, the image stands for the version.
    """

    old: str
    new: str
    is_refused: bool
    """True if the new server is certain to refuse the data."""


def find_version_change(change: Change) -> VersionChange | None:
    """Return a change of a database's version or program that its data may not survive."""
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
    if has_public_tags and not refuses_any_change:
        # MySQL 8.0 refuses the data of 8.4, and MariaDB may refuse that of MySQL.
        is_other_program = facts[0].names != facts[1].names
        if is_other_program or (old == new and _lowers_minor_version(*images)):
            return VersionChange(images[0], images[1], is_refused=False)
    if old == new or not (refuses_any_change or is_same_database):
        return None
    if old is None or new is None:
        return VersionChange(old or images[0], new or images[1], is_refused=False)
    # Docker ignores the tag of an image with a digest.
    are_versions_certain = has_public_tags and not any("@" in image for image in images)
    is_incompatible = refuses_any_change or float(new) < float(old)
    return VersionChange(old, new, is_refused=are_versions_certain and is_incompatible)


def describe_version_changes(transition: Transition) -> Iterator[str]:
    """Yield an assumption for each new major version that may or may not accept the old data."""
    for name, change in transition.changes.items():
        if (versions := find_version_change(change)) and not versions.is_refused:
            yield (
                f"assumed: {name} can use its data after the version change from {versions.old} "
                f"to {versions.new}; check its upgrade notes"
            )


def build_refusing_image(transition: Transition, change: Change) -> Json:
    """Return the entry of `images` with which the new version exits instead of serving.

    The result is empty if the old stack runs that image too, because it has to start there.
    """
    key = transition.new.get_image_key(change.after.name)
    if any(transition.old.get_image_key(name) == key for name in transition.old.profiles):
        return {}
    return {key: {"listen": "never", "exit": {"after": "1s", "code": 1}}}


def _lowers_minor_version(old_image: str, new_image: str) -> bool:
    old, new = _MINOR_VERSION.search(old_image), _MINOR_VERSION.search(new_image)
    return old is not None and new is not None and int(new[1]) < int(old[1])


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
