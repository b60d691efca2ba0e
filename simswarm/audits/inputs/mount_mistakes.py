"""Finds mounts that every Linux node rejects. Describing the cluster doesn't help."""

from __future__ import annotations

import re

from simswarm.swarm.model.specs import ServiceSpec

_DRIVE = re.compile(r"([A-Za-z]):/")


def advise_on_one_letter_volume(spec: ServiceSpec) -> str | None:
    """Return advice for a mount such as `s:/data`, or None if a service has no such mount."""
    for mount in spec.task.container.mounts:
        if not mount.source and (drive := _DRIVE.match(mount.target)):
            return (
                f"rename the volume {drive[1]}: Docker reads a name of one letter as a Windows "
                f"drive, and so takes all of {mount.target} for the target"
            )
    return None
