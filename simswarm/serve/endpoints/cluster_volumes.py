"""Serve cluster volumes (API 1.42 and later), which share `/volumes` with local volumes.

A local volume takes precedence over a cluster volume of the same name. Requests that don't concern
a cluster volume are delegated to the handlers in `volumes.py`.

Source: moby api/server/router/volume, daemon/cluster/volumes.go, daemon/cluster/convert/volume.go.
"""

from __future__ import annotations

from typing import Any, Literal

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError, to_api_error
from simswarm.docker.api.object_json import AVAILABILITY_BY_NAME, SHARING_BY_NAME, volume_to_json
from simswarm.docker.errors import Refusal
from simswarm.docker.units import format_pretty_time
from simswarm.serve.endpoints import volumes
from simswarm.serve.request import ApiRequest, Routes, json_response, resolve
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.values import labels, replace
from simswarm.swarm.model.networks import Driver
from simswarm.swarm.model.objects import Volume
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.model.volumes import AccessMode, Scope, Sharing, VolumeSecret, VolumeSpec
from simswarm.swarm.wire import control


def _has_cluster_volumes(request: ApiRequest) -> bool:
    return request.api.requested >= 42 and request.node.manager is not None


def _is_local_volume_request(request: ApiRequest) -> bool:
    """Return True if the request refers to a local volume, or cluster volumes are unavailable."""
    return not _has_cluster_volumes(request) or request.ref in request.daemon.volumes


async def _fetch_cluster_volumes(request: ApiRequest) -> tuple[Volume, ...]:
    return (await request.ask(control.ListVolumes(), control.VolumeList)).volumes


def _cluster_volume_to_json(request: ApiRequest, volume: Volume) -> JsonObject:
    data = volume_to_json(volume)
    data["ClusterVolume"] |= request.metadata(volume)
    spec = data["ClusterVolume"]["Spec"]
    sent_spec = request.state.extras.get(volume.id)
    if sent_spec is not None:
        # The model has no file system settings, and doesn't distinguish empty from absent fields.
        spec["AccessMode"] |= {
            key: value for key, value in sent_spec["AccessMode"].items() if "Volume" in key
        }
        for key in {"AccessibilityRequirements", "CapacityRange"} - sent_spec.keys():
            del spec[key]
    created = format_pretty_time(data["ClusterVolume"]["CreatedAt"]).removesuffix("utc") + "UTC"
    return data | {"CreatedAt": created}


async def _list_volumes(request: ApiRequest) -> Any:
    """List local and cluster volumes. As in dockerd, filters apply only to local volumes."""
    local = await volumes.list_volumes(request)
    if not _has_cluster_volumes(request):
        return local
    try:
        cluster_volumes = [
            _cluster_volume_to_json(request, volume)
            for volume in await _fetch_cluster_volumes(request)
        ]
    except Refusal as refusal:
        return local | {"Warnings": [to_api_error(refusal.error).message]}
    return local | {"Volumes": [*local["Volumes"], *cluster_volumes]}


async def _inspect_volume(request: ApiRequest) -> Any:
    if _is_local_volume_request(request):
        return await volumes.inspect_volume(request)
    return _cluster_volume_to_json(
        request, resolve("volume", request.ref, await _fetch_cluster_volumes(request))
    )


def _parse_access_mode(mode: JsonObject | None) -> AccessMode | None:
    if mode is None:
        return None
    kind: Literal["mount", "block", ""] = ""
    if "MountVolume" in mode:
        kind = "mount"
    elif "BlockVolume" in mode:
        kind = "block"
    scope = Scope.MULTI if mode["Scope"] == "multi" else Scope.SINGLE
    return AccessMode(kind, scope, SHARING_BY_NAME.get(mode["Sharing"], Sharing.NONE))


def _parse_volume_spec(body: JsonObject) -> VolumeSpec:
    spec = body["ClusterVolumeSpec"]
    topology = spec.get("AccessibilityRequirements", {})
    capacity = spec.get("CapacityRange", {})
    return VolumeSpec(
        body.get("Name", ""),
        Driver(body.get("Driver", ""), labels(body["DriverOpts"])),
        labels(body["Labels"]),
        spec["Group"],
        _parse_access_mode(spec.get("AccessMode")),
        AVAILABILITY_BY_NAME.get(spec["Availability"], Availability.ACTIVE),
        tuple(VolumeSecret(item["Key"], item["Secret"]) for item in spec["Secrets"]),
        tuple(labels(item["Segments"]) for item in topology.get("Requisite", ())),
        tuple(labels(item["Segments"]) for item in topology.get("Preferred", ())),
        capacity.get("RequiredBytes", 0),
        capacity.get("LimitBytes", 0),
    )


async def _create_volume(request: ApiRequest) -> Any:
    body = request.body("request.VolumeCreateBody")
    if request.api.requested < 42 or "ClusterVolumeSpec" not in body:
        return await volumes.create_volume(request)
    volume = (
        await request.ask(control.CreateVolume(_parse_volume_spec(body)), control.VolumeResult)
    ).volume
    request.state.extras[volume.id] = body["ClusterVolumeSpec"]
    return json_response(_cluster_volume_to_json(request, volume), 201)


async def _update_volume(request: ApiRequest) -> None:
    """Update a cluster volume's availability. As in dockerd, the path must contain its id."""
    if request.api.newest < 42:
        raise ApiError(404, "page not found")
    if request.node.manager is None:
        text = "volume update only valid for cluster volumes, but swarm is unavailable"
        raise ApiError(503, text)
    version = request.parse_object_version("swarm object")
    body = request.body("request.VolumeUpdateBody")
    spec = resolve("volume", request.ref, await _fetch_cluster_volumes(request)).spec
    availability = AVAILABILITY_BY_NAME.get(body["Spec"]["Availability"], spec.availability)
    update = control.UpdateVolume(request.ref, version, replace(spec, availability=availability))
    await request.ask(update, control.VolumeResult)


async def _remove_volume(request: ApiRequest) -> Any:
    if _is_local_volume_request(request):
        return await volumes.remove_volume(request)
    try:
        volume = resolve("volume", request.ref, await _fetch_cluster_volumes(request))
    except ApiError as error:
        if error.status != 404 or not request.parse_bool("force"):
            raise
    else:
        await request.ask(
            control.RemoveVolume(volume.id, request.parse_bool("force")), control.Removed
        )
    return Response(status_code=204)


ROUTES: Routes = {
    "GET /volumes": _list_volumes,
    "POST /volumes/create": _create_volume,
    "POST /volumes/prune": volumes.prune_volumes,
    "GET /volumes/{ref}": _inspect_volume,
    "PUT /volumes/{ref}": _update_volume,
    "DELETE /volumes/{ref}": _remove_volume,
}
