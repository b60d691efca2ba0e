"""Checks whether a redeploy can bring a database a version that refuses its data."""

from __future__ import annotations

import re

from simswarm.audits.checks.context import Context
from simswarm.audits.experiments.kinds import Release
from simswarm.audits.experiments.observation import Effect
from simswarm.audits.experiments.weakness import Weakness
from simswarm.audits.services.profiles import Profile
from simswarm.swarm.model.image_names import normalize_image_reference

_WITHOUT_VERSION = re.compile(
    r":(latest|lts|stable|alpine[\d.]*|bullseye|bookworm|trixie|jammy|noble|oracle|oraclelinux\d"
    r"|ubi\d*|community|enterprise|latest-alpine)$"
)
"""The tags that follow the newest major version. They name at most an edition or a base image."""


def check_image_tag(context: Context, profile: Profile, effect: Effect) -> Weakness | None:
    """Return a weakness if a database stays down once its tag refers to a new major version.

    A version that refuses the old data directory behaves like a broken release.
    """
    if context.experiment != Release(profile.name, "broken") or not effect.is_down:
        return None
    image = profile.spec.task.container.image
    data = profile.storage.data
    has_old_data = data.runs_server and data.persistent and not profile.storage.is_volume_missing
    if not (data.image.needs_manual_upgrade and has_old_data):
        return None
    if "@" in image or not _WITHOUT_VERSION.search(normalize_image_reference(image)):
        return None
    return Weakness(
        "untagged-image",
        f"any deploy may upgrade {profile.name} to a version that needs a data migration",
        f"{image} names no version, and each deploy looks up the newest image",
        ("image",),
        assumptions=("the new version exits until the data is migrated by hand",),
    )
