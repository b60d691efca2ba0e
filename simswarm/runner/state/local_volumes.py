"""Convert the volumes of a simulated engine to Engine API JSON."""

from __future__ import annotations

from collections.abc import Callable

from simswarm.docker.units import format_api_timestamp
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import Instant
from simswarm.worlds.sim.machine.volumes import LocalVolume, get_volume_path


def local_volume_to_json(
    volume: LocalVolume, format_time: Callable[[Instant], str] = format_api_timestamp
) -> JsonObject:
    """Convert a node-local volume to the JSON that `docker volume inspect` shows."""
    return {
        "CreatedAt": format_time(volume.created),
        "Driver": volume.driver,
        "Labels": volume.labels,
        "Mountpoint": get_volume_path(volume.name),
        "Name": volume.name,
        "Options": volume.options,
        "Scope": "local",
    }
