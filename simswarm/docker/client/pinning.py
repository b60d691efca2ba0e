"""Pin the image of a service: add the digest that its tag has in the registry at that moment.

`service create`, `service update --image` and `stack deploy` do so. Other updates send the image as
the service has it.

Source: moby client/service_create.go, service_update.go; docker/cli cli/command/service/create.go,
update.go. Not here: the image's platforms, which docker adds to the service's placement.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TypeAlias

from simswarm.swarm.base.values import replace
from simswarm.swarm.model.image_names import is_image_name, tagged
from simswarm.swarm.model.specs import ServiceSpec

DigestLookup: TypeAlias = Callable[[str], str | None]
"""Asks the registry for the digest of an image; None: it is down, or lacks the image."""

NOT_PINNED = (
    "image {0} could not be accessed on a registry to record\nits digest. Each node will access "
    "{0} independently,\npossibly leading to different nodes running different\n"
    "versions of the image.\n"
)


def pinned(spec: ServiceSpec, registry: DigestLookup | None) -> tuple[ServiceSpec, str]:
    """Return a spec with its image as docker sends it, and docker's warning if there is one.

    `nginx` becomes `nginx:latest`, and with a registry that answers `nginx:latest@sha256:…`.
    """
    image, warning = tagged(spec.task.container.image), ""
    if registry is not None and is_image_name(image):
        digest = registry(image)
        if digest is None:
            warning = NOT_PINNED.format(image)
        elif "@" not in image:
            image = f"{image}@{digest}"
    container = replace(spec.task.container, image=image)
    return replace(spec, task=replace(spec.task, container=container)), warning


def unpinned_images(warnings: str) -> list[str]:
    """List the images of which the warnings of a command say that they couldn't be pinned."""
    return list(dict.fromkeys(re.findall(r"^image (\S+) could not be accessed", warnings, re.M)))
