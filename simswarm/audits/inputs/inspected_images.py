"""Replaces an audit's assumptions about images by their configuration on the local engine.

Invariants:
    I1. A setting in the stack file or under `images` takes precedence over the image.
    I2. The results become part of the stack and of `images`, so saved scenarios need no engine.
"""

from __future__ import annotations

import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.inputs.origin import is_older_format
from simswarm.extras import needed_by
from simswarm.scenario.programs.mount_contents import classify_path
from simswarm.scenario.programs.service_data import find_service_data
from simswarm.swarm.base.engine import HealthCheck
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.model.specs import ContainerSpec
from simswarm.worlds.sim.machine.health import CHECK_INTERVAL, CHECK_RETRIES
from simswarm.worlds.sim.machine.images import find_matching_image_name
from simswarm.worlds.sim.machine.known_images import KnownImage, find_known_image

if TYPE_CHECKING:
    from simswarm.audits.inputs.image_inspection import ImageConfig

_GRACEFUL_SIGNALS = ("QUIT", "3", "WINCH", "28")
"""The signals on which nginx, PHP-FPM and httpd finish their open requests before they exit."""
_IMAGE_CHECK = "true # the image's health check"
"""Replaces the command of an image's health check, which is never run and may contain a secret."""
_START_PERIOD_SINCE = "3.4"
"""The Compose file version that introduced `start_period`."""


def add_inspected_images(audit_input: AuditInput) -> AuditInput:
    """Return a copy of the input with the volumes, health checks and stop signals of its images.

    Raises:
        Unavailable: The Docker engine doesn't respond.
    """
    with needed_by("--inspect-images"):
        from simswarm.audits.inputs.image_inspection import inspect_images

    containers = {spec.name: spec.task.container for spec in audit_input.scenario.services}
    names = list(dict.fromkeys(container.image for container in containers.values()))
    configs = inspect_images(names)
    images = dict(audit_input.data.get("images", {}))
    for name, config in configs.items():
        key = find_matching_image_name(name, images)
        known = audit_input.scenario.image(name).override(find_known_image(name))
        users = [container for container in containers.values() if container.image == name]
        for service, container in containers.items():
            if known.holds is None and container.image == name:  # A mount may reveal a database.
                known = find_service_data(service, container, audit_input.scenario).image
        images[key] = (
            _describe_data(config, known) | _describe_stop(config, users) | images.get(key, {})
        )
    allows_start_period = not any(
        is_older_format(origin.loaded_version, _START_PERIOD_SINCE)
        for origin in audit_input.origins
    )
    overrides = {
        service: {"healthcheck": keys}
        for service, container in containers.items()
        if container.image in configs
        if (keys := _inherit_health_check(container, configs[container.image], allows_start_period))
    }
    inspected = replace(
        audit_input,
        data=audit_input.data | {"images": images},
        inspected_images={name: name in configs for name in names},
    )
    return inspected.with_override(overrides, {}) if overrides else inspected


def _describe_data(config: ImageConfig, known: KnownImage) -> JsonObject:
    """Return the settings of `images` that say where an image stores its data."""
    volumes = [posixpath.normpath(posixpath.join("/", path)) for path in config.volumes]
    settings: JsonObject = {"volumes": volumes}
    if known.holds == "nothing":
        return settings
    variables = dict(variable.partition("=")[::2] for variable in config.env)
    moved = [variables.get(name, "") for name in known.data_variables]
    if moved and all(path.startswith("/") for path in moved):
        return settings | {"data": moved}  # PGDATA shows which version `latest` is.
    data = [path for path in volumes if classify_path(path) == "data"]
    if data and not known.data and not known.proxy:
        settings["data"] = data
        if known.holds is None and known.exclusive is None:
            settings["holds"] = "files"
    return settings


def _describe_stop(config: ImageConfig, containers: Sequence[ContainerSpec]) -> JsonObject:
    """Return the settings of `images` that follow from the signal that stops its containers."""
    signals = {container.stop_signal or config.stop_signal for container in containers}
    # With another command, the signal reaches a program that may react differently.
    runs_own_program = not any(container.command or container.args for container in containers)
    is_graceful = all(signal.upper().removeprefix("SIG") in _GRACEFUL_SIGNALS for signal in signals)
    return {"sigterm": "finish"} if is_graceful and runs_own_program else {}


def _inherit_health_check(
    container: ContainerSpec, config: ImageConfig, allows_start_period: bool
) -> Mapping[str, object]:
    """Return the `healthcheck` keys that a service inherits from its image.

    As in Docker, each setting that the service leaves out is inherited separately.
    """
    own = container.health or HealthCheck()
    image = config.health
    if image is None or own.is_off:
        return {}
    keys: dict[str, object] = {}
    if not own.test:
        keys["test"] = _IMAGE_CHECK
    if image.interval and not own.interval:
        keys["interval"] = format_duration(image.interval)
    if image.timeout and not own.timeout:
        keys["timeout"] = format_duration(image.timeout)
    if image.retries and not own.retries:
        keys["retries"] = image.retries
    if image.start_period and not own.start_period:
        if allows_start_period:
            keys["start_period"] = format_duration(image.start_period)
        else:  # The same number of failed probes is tolerated.
            ignored = image.start_period // (own.interval or image.interval or CHECK_INTERVAL)
            keys["retries"] = (own.retries or image.retries or CHECK_RETRIES) + ignored
    return keys
