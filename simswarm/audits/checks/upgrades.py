"""Compares the versions of a service with data before and after a deploy."""

from __future__ import annotations

import re
from typing import NamedTuple

from simswarm.audits.experiments.transition import Change, Transition
from simswarm.audits.services.profiles import Profile
from simswarm.swarm.base.json_types import JsonObject
from simswarm.worlds.sim.machine.known_images import parse_major_version

_LAST_TWO_PART_VERSION = 9
"""Until PostgreSQL 9.6, the first two numbers of a version were the major version."""


class VersionChange(NamedTuple):
    """Another major version of a server on the data directory of the old one."""

    old: str
    new: str


def find_version_change(change: Change) -> VersionChange | None:
    """Return the change if the image table says that the new version refuses the old data."""
    old, new = map(_find_strict_version, (change.before, change.after))
    keeps_data = any(directory.is_exclusive for directory in change.kept_directories)
    return VersionChange(old, new) if keeps_data and old and new and old != new else None


def build_refusing_image(transition: Transition, change: Change) -> JsonObject:
    """Return the entry of `images` with which the new version exits instead of serving.

    The result is empty if the old stack runs that image too, because it has to start there.
    """
    key = transition.new.get_image_key(change.after.name)
    if any(transition.old.get_image_key(name) == key for name in transition.old.profiles):
        return {}
    return {key: {"listen": "never", "exit": {"after": "1s", "code": 1}}}


def _find_strict_version(profile: Profile) -> str | None:
    """Return the major version of a server that refuses the data of any other, if it is certain."""
    image = profile.spec.task.container.image
    data = profile.storage.data
    major = parse_major_version(image)
    # A private build has tags of its own, and Docker ignores the tag of an image with a digest.
    has_public_tag = data.image.needs_manual_upgrade and "@" not in image
    if major is None or not (
        has_public_tag and data.runs_server and data.image.refuses_other_versions
    ):
        return None
    if major > _LAST_TWO_PART_VERSION:
        return str(major)
    # Any other low number is the version of an extension.
    version = re.search(r"(?::|\bpg)(9\.\d)", image)
    return version[1] if version else None
