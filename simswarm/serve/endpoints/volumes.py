"""Serve `/volumes` for node-local volumes, which have no content and don't affect the simulation.

Source: moby volume/service/service.go, api/server/router/volume.
"""

from __future__ import annotations

import re

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.runner.state.local_volumes import local_volume_to_json
from simswarm.serve.endpoints.pruning import get_filter_values, has_labels, parse_bool_filter
from simswarm.serve.request import ApiRequest, json_response, matches_pattern
from simswarm.swarm.base.json_types import JsonObject
from simswarm.worlds.sim.machine.volumes import ANONYMOUS_LABEL, LocalVolume, get_mounted_volumes

_NAME = "[a-zA-Z0-9][a-zA-Z0-9_.-]"


def _find_containers_using(request: ApiRequest, name: str) -> list[str]:
    """Return the ids of all containers, running or stopped, that mount the volume."""
    containers = request.daemon.containers.items()
    return [id for id, container in containers if name in get_mounted_volumes(container.state)]


def build_volume_disk_usage(request: ApiRequest) -> list[JsonObject]:
    """Return the node's volumes in the format of `docker system df`."""
    return [
        local_volume_to_json(volume, request.timestamp)
        | {"UsageData": {"RefCount": len(_find_containers_using(request, name)), "Size": 0}}
        for name, volume in request.daemon.volumes.items()
    ]


async def list_volumes(request: ApiRequest) -> JsonObject:
    """List the local volumes that pass the request's filters."""
    filters = request.filters(("dangling", "driver", "label", "name"), 400)
    dangling = parse_bool_filter(filters, "dangling")
    names = get_filter_values(filters, "name")
    drivers = get_filter_values(filters, "driver")
    volumes = [
        local_volume_to_json(volume, request.timestamp)
        for name, volume in request.daemon.volumes.items()
        if has_labels(volume.labels or {}, filters)
        and (not names or any(matches_pattern(name, pattern) for pattern in names))
        and (not drivers or volume.driver in drivers)
        and dangling in (None, not _find_containers_using(request, name))
    ]
    return {"Volumes": volumes, "Warnings": None}


def _find_volume(request: ApiRequest) -> LocalVolume:
    if request.ref not in request.daemon.volumes:
        raise ApiError(404, f"get {request.ref}: no such volume")
    return request.daemon.volumes[request.ref]


async def inspect_volume(request: ApiRequest) -> JsonObject:
    """Return the JSON of a local volume."""
    return local_volume_to_json(_find_volume(request), request.timestamp)


async def create_volume(request: ApiRequest) -> Response:
    """Create a local volume, unless a volume with the same name already exists."""
    body = request.body("request.VolumeCreateBody")
    name = body.get("Name")
    labels = body.get("Labels")
    if not name:
        name = request.daemon.generate_id()
        if request.api.requested >= 42:
            labels = {**(labels or {}), ANONYMOUS_LABEL: ""}
    if len(name) > 1 and not re.fullmatch(f"{_NAME}+", name):
        raise ApiError(
            400,
            f'create {name}: "{name}" includes invalid characters for a local volume name, only '
            f'"{_NAME}" are allowed. If you intended to pass a host directory, use absolute path',
        )
    driver = body.get("Driver", "local")
    options = body.get("DriverOpts")
    request.daemon.add_volume(LocalVolume(name, request.wall, driver, labels, options))
    return json_response(local_volume_to_json(request.daemon.volumes[name], request.timestamp), 201)


async def remove_volume(request: ApiRequest) -> Response:
    """Remove a local volume that no container mounts."""
    if request.ref in request.daemon.volumes or not request.parse_bool("force"):
        name = _find_volume(request).name
        if users := _find_containers_using(request, name):
            raise ApiError(409, f"remove {name}: volume is in use - [{', '.join(users)}]")
        request.daemon.remove_volume(name, request.wall)
    return Response(status_code=204)


async def prune_volumes(request: ApiRequest) -> JsonObject:
    """Remove unused volumes; since API 1.42 only anonymous ones, unless the filter `all` is set."""
    filters = request.filters(("all", "label", "label!"), 400)
    if request.api.requested >= 42 and not parse_bool_filter(filters, "all"):
        filters = (*filters, ("label", ANONYMOUS_LABEL))
    names = [
        name
        for name, volume in request.daemon.volumes.items()
        if volume.driver == "local"
        and not (volume.options or _find_containers_using(request, name))
        and has_labels(volume.labels or {}, filters)
    ]
    for name in names:
        request.daemon.remove_volume(name, request.wall)
    request.daemon.emit_object_event("volume", "prune", "", request.wall, {"reclaimed": "0"})
    return {"VolumesDeleted": names, "SpaceReclaimed": 0}
