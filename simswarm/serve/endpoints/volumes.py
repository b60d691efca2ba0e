"""`/volumes`: those of one node. They have no content, and the simulation doesn't know of them.

Source: moby volume/service/service.go, api/server/router/volume.
"""

from __future__ import annotations

import re

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json
from simswarm.serve.endpoints.pruning import has_labels, switch_of, values_of
from simswarm.serve.local_volumes import (
    ANONYMOUS_LABEL,
    LocalVolume,
    mounted_volumes,
    volume_path,
)
from simswarm.serve.request import ApiRequest, Routes, json_response, matches_pattern

_NAME = "[a-zA-Z0-9][a-zA-Z0-9_.-]"


def _json(request: ApiRequest, volume: LocalVolume) -> Json:
    return {
        "CreatedAt": request.timestamp(volume.created),
        "Driver": volume.driver,
        "Labels": volume.labels,
        "Mountpoint": volume_path(volume.name),
        "Name": volume.name,
        "Options": volume.options,
        "Scope": "local",
    }


def _users(request: ApiRequest, name: str) -> list[str]:
    """List the ids of the containers that have a volume, whether they run or not."""
    containers = request.daemon.containers.items()
    return [id for id, container in containers if name in mounted_volumes(container.state)]


def volume_usage_json(request: ApiRequest) -> list[Json]:
    """List the volumes as `docker system df` needs them."""
    return [
        _json(request, volume) | {"UsageData": {"RefCount": len(_users(request, name)), "Size": 0}}
        for name, volume in request.daemon.volumes.items()
    ]


async def _list(request: ApiRequest) -> Json:
    filters = request.filters(("dangling", "driver", "label", "name"), 400)
    dangling = switch_of(filters, "dangling")
    names, drivers = values_of(filters, "name"), values_of(filters, "driver")
    found = [
        _json(request, volume)
        for name, volume in request.daemon.volumes.items()
        if has_labels(volume.labels or {}, filters)
        and (not names or any(matches_pattern(name, pattern) for pattern in names))
        and (not drivers or volume.driver in drivers)
        and dangling in (None, not _users(request, name))
    ]
    return {"Volumes": found, "Warnings": None}


def _find(request: ApiRequest) -> LocalVolume:
    if request.ref not in request.daemon.volumes:
        raise ApiError(404, f"get {request.ref}: no such volume")
    return request.daemon.volumes[request.ref]


async def _inspect(request: ApiRequest) -> Json:
    return _json(request, _find(request))


async def _create(request: ApiRequest) -> Response:
    body = request.body("request.VolumeCreateBody")
    name, labels = body.get("Name"), body.get("Labels")
    if not name:
        name = request.daemon.new_id()
        if request.api.asked >= 42:
            labels = {**(labels or {}), ANONYMOUS_LABEL: ""}
    if len(name) > 1 and not re.fullmatch(f"{_NAME}+", name):
        raise ApiError(
            400,
            f'create {name}: "{name}" includes invalid characters for a local volume name, only '
            f'"{_NAME}" are allowed. If you intended to pass a host directory, use absolute path',
        )
    driver, options = body.get("Driver", "local"), body.get("DriverOpts")
    request.daemon.add_volume(LocalVolume(name, request.wall, driver, labels, options))
    return json_response(_json(request, request.daemon.volumes[name]), 201)


async def _remove(request: ApiRequest) -> Response:
    if request.ref in request.daemon.volumes or not request.flag("force"):
        name = _find(request).name
        if users := _users(request, name):
            raise ApiError(409, f"remove {name}: volume is in use - [{', '.join(users)}]")
        request.daemon.remove_volume(name, request.wall)
    return Response(status_code=204)


async def _prune(request: ApiRequest) -> Json:
    """Remove unused volumes; since API 1.42 only anonymous ones, unless the filter `all` is set."""
    filters = request.filters(("all", "label", "label!"), 400)
    if request.api.asked >= 42 and not switch_of(filters, "all"):
        filters = (*filters, ("label", ANONYMOUS_LABEL))
    names = [
        name
        for name, volume in request.daemon.volumes.items()
        if volume.driver == "local"
        and not (volume.options or _users(request, name))
        and has_labels(volume.labels or {}, filters)
    ]
    for name in names:
        request.daemon.remove_volume(name, request.wall)
    request.daemon.report_object("volume", "prune", "", request.wall, {"reclaimed": "0"})
    return {"VolumesDeleted": names, "SpaceReclaimed": 0}


ROUTES: Routes = {
    "GET /volumes": _list,
    "POST /volumes/create": _create,
    "POST /volumes/prune": _prune,
    "GET /volumes/{ref}": _inspect,
    "DELETE /volumes/{ref}": _remove,
}
