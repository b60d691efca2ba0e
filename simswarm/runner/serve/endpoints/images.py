"""`/images`, `/distribution` and `/volumes`: names without content.

The registry has every image that the scenario doesn't declare as `pull: missing`.
"""

from __future__ import annotations

from collections.abc import Mapping

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError, not_simulated
from simswarm.docker.api.object_json import Json
from simswarm.docker.client.filters import Test, has_label, select
from simswarm.runner.serve.daemons import long_id
from simswarm.runner.serve.request import NEVER, ApiRequest, Routes, json_response
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.image_names import is_image_name, tagged
from simswarm.worlds.sim.machine.images import Missing

IMAGE_CONFIG: Json = {
    **dict.fromkeys(("Hostname", "Domainname", "User", "Image", "WorkingDir"), ""),
    **dict.fromkeys(("AttachStdin", "AttachStdout", "AttachStderr"), False),
    **dict.fromkeys(("Tty", "OpenStdin", "StdinOnce"), False),
    **dict.fromkeys(("Env", "Cmd", "Volumes", "Entrypoint", "OnBuild", "Labels")),
}
_IMAGE_FILTERS: Mapping[str, Test] = {
    "reference": lambda item, value: value in (tag := item["RepoTags"][0], tag.rpartition(":")[0]),
    "label": lambda item, value: False,
    "dangling": lambda item, value: value in ("0", "false"),
}
_VOLUME_FILTERS: Mapping[str, Test] = {
    "name": lambda item, value: value in item["Name"],
    "driver": lambda item, value: value == item["Driver"],
    "label": lambda item, value: has_label(item["Labels"] or {}, value),
}


def _tag(image: str) -> str:
    return tagged(image.partition("@")[0])


def image_id(image: str) -> str:
    """Derive an image's id from its name."""
    return f"sha256:{long_id('image', _tag(image))}"


def image_digest(image: str) -> str:
    """Derive the digest of an image's manifest from its name."""
    return image.partition("@")[2] or f"sha256:{long_id('manifest', _tag(image))}"


def is_in_registry(request: ApiRequest, image: str) -> bool:
    """Return True if an image can be pulled."""
    return not isinstance(request.session.world.images.of(tagged(image)).pull, Missing)


def _check_pullable(request: ApiRequest, image: str) -> None:
    if not is_image_name(image):
        name = image.partition(":")[0]
        reason = "" if name == name.lower() else ": repository name must be lowercase"
        raise ApiError(400, f"invalid reference format{reason}")
    if not is_in_registry(request, image):
        raise ApiError(404, "manifest unknown")


def images_json(request: ApiRequest) -> list[Json]:
    """List the images that tasks and clients have pulled on the node."""
    names = (*request.host.engine.pulled_images, *request.daemon.images)
    return [
        {
            "Containers": -1,
            "Created": request.shown(request.host.wall(0)) // SECOND,
            "Id": image_id(tag),
            "Labels": None,
            "ParentId": "",
            "RepoDigests": [f"{tag.rpartition(':')[0]}@{image_digest(tag)}"],
            "RepoTags": [tag],
            "SharedSize": -1,
            "Size": 0,
            "VirtualSize": 0,
        }
        for tag in dict.fromkeys(map(_tag, names))
    ]


async def _list(request: ApiRequest) -> object:
    return select(images_json(request), request.filters(_IMAGE_FILTERS), _IMAGE_FILTERS)


async def _inspect(request: ApiRequest) -> Json:
    ref = request.ref
    prefix = f"sha256:{ref.removeprefix('sha256:')}"
    for image in images_json(request):
        if _tag(ref) in image["RepoTags"] or (len(ref) >= 12 and image["Id"].startswith(prefix)):
            known = request.session.world.images.of(image["RepoTags"][0])
            program = {"Entrypoint": known.entrypoint or None, "Cmd": known.command or None}
            return {
                **{key: image[key] for key in ("Id", "RepoTags", "RepoDigests")},
                **dict.fromkeys(("Parent", "Comment", "Container", "DockerVersion", "Author"), ""),
                "Created": request.timestamp(request.host.wall(0)),
                "ContainerConfig": IMAGE_CONFIG,
                "Config": IMAGE_CONFIG | program,
                "Architecture": "amd64",
                "Os": "linux",
                "Size": 0,
                "VirtualSize": 0,
                "GraphDriver": {
                    "Data": dict.fromkeys(("MergedDir", "UpperDir", "WorkDir"), ""),
                    "Name": "overlay2",
                },
                "RootFS": {"Type": "layers", "Layers": []},
                "Metadata": {"LastTagTime": NEVER},
            }
    raise ApiError(404, f"no such image: {ref}: No such image: {tagged(ref)}")


async def _pull(request: ApiRequest) -> Response:
    if request.query("fromSrc"):
        raise not_simulated("importing images")
    image, tag = request.query("fromImage"), request.query("tag")
    if tag:
        image += f"@{tag}" if ":" in tag else f":{tag}"
    _check_pullable(request, image)
    request.daemon.images[image] = None
    return json_response({"status": f"Status: Image is up to date for {tagged(image)}"})


async def _distribution(request: ApiRequest) -> Json:
    _check_pullable(request, request.ref)
    kind = "application/vnd.docker.distribution.manifest.v2+json"
    return {
        "Descriptor": {"mediaType": kind, "digest": image_digest(request.ref), "size": 528},
        "Platforms": [{"architecture": "amd64", "os": "linux"}],
    }


# ── volumes ──────────────────────────────────────────────────────────────────────────────────


def volume_path(name: str) -> str:
    """Return the folder that a local volume would have."""
    return f"/var/lib/docker/volumes/{name}/_data"


def _mounted(request: ApiRequest) -> list[str]:
    tasks = () if request.node.agent is None else request.node.agent.tasks
    mounts = (mount for task in tasks for mount in task.spec.container.mounts)
    return [mount.source for mount in mounts if mount.kind == "volume" and mount.source]


def _add_volume(request: ApiRequest, name: str, body: Json) -> Json:
    volume = {
        "CreatedAt": request.timestamp(request.wall),
        "Driver": body.get("Driver", "local"),
        "Labels": body.get("Labels"),
        "Mountpoint": volume_path(name),
        "Name": name,
        "Options": body.get("DriverOpts"),
        "Scope": "local",
    }
    return request.daemon.volumes.setdefault(name, volume)


def volumes_json(request: ApiRequest) -> list[Json]:
    """List the volumes that clients have created and that the node's tasks mount."""
    for name in _mounted(request):
        _add_volume(request, name, {})
    return list(request.daemon.volumes.values())


async def _list_volumes(request: ApiRequest) -> Json:
    found = select(volumes_json(request), request.filters(_VOLUME_FILTERS, 400), _VOLUME_FILTERS)
    return {"Volumes": found, "Warnings": None}


async def _inspect_volume(request: ApiRequest) -> Json:
    for volume in volumes_json(request):
        if volume["Name"] == request.ref:
            return volume
    raise ApiError(404, f"get {request.ref}: no such volume")


async def _create_volume(request: ApiRequest) -> Response:
    body = request.body("VolumeCreateBody")
    return json_response(_add_volume(request, body.get("Name", request.daemon.new_id()), body), 201)


async def _remove_volume(request: ApiRequest) -> Response:
    await _inspect_volume(request)
    if request.ref in _mounted(request):
        raise ApiError(409, f"remove {request.ref}: volume is in use")
    del request.daemon.volumes[request.ref]
    return Response(status_code=204)


ROUTES: Routes = {
    "GET /images/json": _list,
    "GET /images/{ref:path}/json": _inspect,
    "POST /images/create": _pull,
    "GET /distribution/{ref:path}/json": _distribution,
    "GET /volumes": _list_volumes,
    "POST /volumes/create": _create_volume,
    "GET /volumes/{ref}": _inspect_volume,
    "DELETE /volumes/{ref}": _remove_volume,
}
