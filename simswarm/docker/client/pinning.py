"""Pins a service's image by appending the digest that its tag currently has in the registry.

`service create`, `service update --image` and `stack deploy` pin images; other updates send the
image unchanged. Unlike Docker, simswarm does not add the image's platforms to the placement.

Source: moby client/service_create.go, service_update.go; docker/cli cli/command/service/create.go,
update.go.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeAlias

from simswarm.docker.client.script import StderrWarning
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.image_names import is_image_name, normalize_image_reference
from simswarm.swarm.model.specs import ServiceSpec

DigestLookup: TypeAlias = Callable[[str], str | None]
"""A function that returns an image's digest, or None if the registry or image is unavailable."""

NOT_PINNED = (
    "image {0} could not be accessed on a registry to record\nits digest. Each node will access "
    "{0} independently,\npossibly leading to different nodes running different\n"
    "versions of the image.\n"
)


def pin_image(
    spec: ServiceSpec, registry: DigestLookup | None
) -> tuple[ServiceSpec, StderrWarning | None]:
    """Return the spec with its image as the Docker CLI sends it, and a warning if pinning failed.

    `nginx` becomes `nginx:latest`, or `nginx:latest@sha256:…` if the registry responds.
    """
    image = normalize_image_reference(spec.task.container.image)
    warning = None
    if registry is not None and is_image_name(image):
        digest = registry(image)
        if digest is None:
            warning = StderrWarning(NOT_PINNED.format(image))
        elif "@" not in image:
            image = f"{image}@{digest}"
    container = replace(spec.task.container, image=image)
    return replace(spec, task=replace(spec.task, container=container)), warning
