"""Reads the configuration of images from a Docker engine, without pulling or running them."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import closing
from typing import Any

from docker import errors

from simswarm.swarm.base.engine import HealthCheck
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.values import Value
from simswarm.worlds.live.docker import connect, get_docker_environment


class ImageConfig(Value, frozen=True):
    """The instructions of an image that affect how Swarm replaces its containers."""

    volumes: tuple[str, ...]
    health: HealthCheck | None
    """The health check, or None if the image has none or disables that of its base image."""
    stop_signal: str
    env: tuple[str, ...]


def inspect_images(names: Iterable[str]) -> dict[str, ImageConfig]:
    """Return the configuration of each of these images that the current Docker engine has.

    Raises:
        Unavailable: The engine doesn't respond, or fails to read an image.
    """
    configs = {}
    with closing(connect(get_docker_environment(None))) as client:
        for name in names:
            try:
                configs[name] = _parse_config(client.inspect_image(name).get("Config") or {})
            except errors.NotFound:
                continue
            except OSError as error:
                reason = getattr(error, "explanation", None) or error
                raise Unavailable(f"the image {name} can't be inspected: {reason}") from None
    return configs


def _parse_config(config: dict[str, Any]) -> ImageConfig:
    check = config.get("Healthcheck") or {}
    health = HealthCheck(
        test=tuple(check.get("Test") or ()),
        interval=check.get("Interval", 0),
        timeout=check.get("Timeout", 0),
        retries=check.get("Retries", 0),
        start_period=check.get("StartPeriod", 0),
    )
    return ImageConfig(
        volumes=tuple(sorted(config.get("Volumes") or ())),
        health=health if health.test and not health.is_off else None,
        stop_signal=config.get("StopSignal") or "",
        env=tuple(config.get("Env") or ()),
    )
