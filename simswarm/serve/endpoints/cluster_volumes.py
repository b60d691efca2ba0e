"""The volumes of the swarm (API 1.42 and later), which share `/volumes` with those of a node.

A node's own volume is found first. Other requests are passed on to the handlers for those.

Source: moby api/server/router/volume, daemon/cluster/volumes.go, daemon/cluster/convert/volume.go.
"""

from __future__ import annotations

from typing import Any, Literal

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError, api_error
from simswarm.docker.api.object_json import SHARING, Json, enum_name, volume_json
from simswarm.docker.errors import Refusal
from simswarm.docker.units import pretty_time
from simswarm.serve.endpoints.volumes import ROUTES as LOCAL
from simswarm.serve.request import ApiRequest, Routes, json_response, resolve
from simswarm.swarm.base.values import labels, replace
from simswarm.swarm.model.networks import Driver
from simswarm.swarm.model.objects import Volume
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.model.volumes import AccessMode, Scope, Sharing, VolumeSecret, VolumeSpec
from simswarm.swarm.wire import control

_AVAILABILITY = {enum_name(item): item for item in Availability}
_SHARING = {word: item for item, word in SHARING.items()}


def _has_cluster_volumes(request: ApiRequest) -> bool:
    return request.api.asked >= 42 and request.node.manager is not None


def _is_local(request: ApiRequest) -> bool:
    """Return True if only a volume of the node can be meant."""
    return not _has_cluster_volumes(request) or request.ref in request.daemon.volumes


async def _all(request: ApiRequest) -> tuple[Volume, ...]:
    return (await request.ask(control.ListVolumes(), control.VolumeList)).volumes


def _json(request: ApiRequest, volume: Volume) -> Json:
    shown = volume_json(volume)
    shown["ClusterVolume"] |= request.metadata(volume)
    spec, sent = shown["ClusterVolume"]["Spec"], request.state.extras.get(volume.id)
    if sent is not None:  # The model has no file system, and doesn't tell empty from absent.
        spec["AccessMode"] |= {
            key: one for key, one in sent["AccessMode"].items() if "Volume" in key
        }
        for key in {"AccessibilityRequirements", "CapacityRange"} - sent.keys():
            del spec[key]
    created = pretty_time(shown["ClusterVolume"]["CreatedAt"]).removesuffix("utc") + "UTC"
    return shown | {"CreatedAt": created}


async def _list(request: ApiRequest) -> Any:
    """List both kinds. As in dockerd, filters apply only to the node's volumes."""
    found = await LOCAL["GET /volumes"](request)
    if not _has_cluster_volumes(request):
        return found
    try:
        own = [_json(request, volume) for volume in await _all(request)]
    except Refusal as refusal:
        return found | {"Warnings": [api_error(refusal.error).message]}
    return found | {"Volumes": [*found["Volumes"], *own]}


async def _inspect(request: ApiRequest) -> Any:
    if _is_local(request):
        return await LOCAL["GET /volumes/{ref}"](request)
    return _json(request, resolve("volume", request.ref, await _all(request)))


def _access(given: Json | None) -> AccessMode | None:
    if given is None:
        return None
    kind: Literal["mount", "block", ""] = (
        "mount" if "MountVolume" in given else "block" if "BlockVolume" in given else ""
    )
    scope = Scope.MULTI if given["Scope"] == "multi" else Scope.SINGLE
    return AccessMode(kind, scope, _SHARING.get(given["Sharing"], Sharing.NONE))


def _spec(body: Json) -> VolumeSpec:
    given = body["ClusterVolumeSpec"]
    places, capacity = given.get("AccessibilityRequirements", {}), given.get("CapacityRange", {})
    return VolumeSpec(
        body.get("Name", ""),
        Driver(body.get("Driver", ""), labels(body["DriverOpts"])),
        labels(body["Labels"]),
        given["Group"],
        _access(given.get("AccessMode")),
        _AVAILABILITY.get(given["Availability"], Availability.ACTIVE),
        tuple(VolumeSecret(item["Key"], item["Secret"]) for item in given["Secrets"]),
        tuple(labels(item["Segments"]) for item in places.get("Requisite", ())),
        tuple(labels(item["Segments"]) for item in places.get("Preferred", ())),
        capacity.get("RequiredBytes", 0),
        capacity.get("LimitBytes", 0),
    )


async def _create(request: ApiRequest) -> Any:
    body = request.body("request.VolumeCreateBody")
    if request.api.asked < 42 or "ClusterVolumeSpec" not in body:
        return await LOCAL["POST /volumes/create"](request)
    volume = (await request.ask(control.CreateVolume(_spec(body)), control.VolumeResult)).volume
    request.state.extras[volume.id] = body["ClusterVolumeSpec"]
    return json_response(_json(request, volume), 201)


async def _update(request: ApiRequest) -> None:
    """Change a volume's availability. As in dockerd, that works only if the path has its id."""
    if request.api.newest < 42:
        raise ApiError(404, "page not found")
    if request.node.manager is None:
        text = "volume update only valid for cluster volumes, but swarm is unavailable"
        raise ApiError(503, text)
    version, body = request.object_version("swarm object"), request.body("request.VolumeUpdateBody")
    spec = resolve("volume", request.ref, await _all(request)).spec
    wanted = _AVAILABILITY.get(body["Spec"]["Availability"], spec.availability)
    update = control.UpdateVolume(request.ref, version, replace(spec, availability=wanted))
    await request.ask(update, control.VolumeResult)


async def _remove(request: ApiRequest) -> Any:
    if _is_local(request):
        return await LOCAL["DELETE /volumes/{ref}"](request)
    try:
        volume = resolve("volume", request.ref, await _all(request))
    except ApiError as error:
        if error.status != 404 or not request.flag("force"):
            raise
    else:
        await request.ask(control.RemoveVolume(volume.id, request.flag("force")), control.Removed)
    return Response(status_code=204)


ROUTES: Routes = {
    "GET /volumes": _list,
    "POST /volumes/create": _create,
    "GET /volumes/{ref}": _inspect,
    "PUT /volumes/{ref}": _update,
    "DELETE /volumes/{ref}": _remove,
}
"""They replace the same routes for a node's volumes."""
