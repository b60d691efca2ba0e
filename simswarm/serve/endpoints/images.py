"""`/images` and `/distribution`: the images of a node, and the registry. Images have no content.

Tasks use the same images, so each change is a recorded docker command. Conflicts are found before,
on a copy of the node's images: only the `Daemon` knows which containers clients have added or
removed. The recorded command then has `--force`.

Source: moby daemon/images/image_list.go, api/server/router/image.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from fnmatch import fnmatchcase

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError, not_simulated
from simswarm.docker.api.object_json import Json
from simswarm.docker.client.filters import Filters
from simswarm.scenario.model import Event
from simswarm.scenario.model.machines import image_architecture
from simswarm.serve.endpoints.pruning import has_labels, switch_of, until_of, values_of
from simswarm.serve.request import NEVER, ApiRequest, Routes
from simswarm.serve.streams import Chunks, Stream, json_line
from simswarm.swarm.base.errors import FailedPrecondition, NotFound, Unavailable
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.model.image_names import is_image_name, repository, tagged
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.machine.node_images import NodeImages, Removal
from simswarm.worlds.sim.machine.registry import Image

IMAGE_CONFIG: Json = {
    **dict.fromkeys(("Hostname", "Domainname", "User", "Image", "WorkingDir"), ""),
    **dict.fromkeys(("AttachStdin", "AttachStdout", "AttachStderr"), False),
    **dict.fromkeys(("Tty", "OpenStdin", "StdinOnce"), False),
    **dict.fromkeys(("Env", "Cmd", "Volumes", "Entrypoint", "OnBuild", "Labels")),
}
_CONFIG_SINCE_1_50 = (
    "Cmd",
    "Entrypoint",
    "Env",
    "Labels",
    "OnBuild",
    "User",
    "Volumes",
    "WorkingDir",
)


def _images(request: ApiRequest) -> NodeImages:
    return request.host.engine.images


def _containers(request: ApiRequest) -> list[Container]:
    return [container.state for container in request.daemon.containers.values()]


@contextmanager
def _as_api_errors() -> Iterator[None]:
    try:
        yield
    except NotFound as error:
        raise ApiError(404, error.message) from None
    except FailedPrecondition as error:
        raise ApiError(409, error.message) from None
    except Unavailable as error:
        raise ApiError(500, error.message) from None


def _record(request: ApiRequest, *words: str) -> None:
    """Change the node's images by a docker command, which a replay repeats."""
    line = shlex.join(("--host", request.name, *words))
    request.session.inject(Event.model_validate({"at": "0s", "docker": line}))


def _check_name(name: str) -> None:
    if not is_image_name(name):
        start = name.partition(":")[0]
        reason = "" if start == start.lower() else ": repository name must be lowercase"
        raise ApiError(400, f"invalid reference format{reason}")


def _created(request: ApiRequest, image: Image) -> Instant:
    return request.shown(request.host.wall(image.pushed_at))


# ── lists ────────────────────────────────────────────────────────────────────────────────────


def _names_json(references: Sequence[str]) -> dict[str, list[str]]:
    return {
        "RepoDigests": [name for name in references if "@" in name],
        "RepoTags": [name for name in references if "@" not in name],
    }


def _summary_json(request: ApiRequest, image: Image, references: Sequence[str]) -> Json:
    names = _names_json(references)
    if not references and request.api.asked < 43:
        names = {"RepoDigests": ["<none>@<none>"], "RepoTags": ["<none>:<none>"]}
    return {
        "Containers": sum(one.image.id == image.id for one in _containers(request)),
        "Created": _created(request, image) // SECOND,
        "Id": image.id,
        "Labels": None,
        "ParentId": "",
        **{key: one or (None if request.api.asked < 43 else []) for key, one in names.items()},
        "SharedSize": 0,
        "Size": 0,
        **({"VirtualSize": 0} if request.api.asked < 44 else {}),
    }


def image_usage_json(request: ApiRequest) -> list[Json]:
    """List the images as `docker system df` needs them."""
    images = _images(request)
    return [_summary_json(request, one, images.references(one)) for one in images.by_id.values()]


def _matches(reference: str, pattern: str) -> bool:
    """Match a name or its repository as Go's `path.Match` does: `*` doesn't pass a slash."""
    if "[" in re.sub(r"\[[^\]]+\]", "", pattern):
        raise ApiError(500, "syntax error in pattern")
    parts = pattern.replace("[^", "[!").split("/")
    names = (reference.split("/"), repository(reference).split("/"))
    return any(len(name) == len(parts) and all(map(fnmatchcase, name, parts)) for name in names)


def _age_test(request: ApiRequest, filters: Filters) -> Callable[[Image], bool]:
    """Return the test of the filters `since`, `before` and `until`."""
    with _as_api_errors():
        earlier, later = (
            [_created(request, _images(request).get(name)) for name in values_of(filters, key)]
            for key in ("since", "before")
        )
    if (until := until_of(request, filters)) is not None:
        later.append(until)
    start, end = max(earlier, default=-1), min(later, default=2**64)
    return lambda image: start < _created(request, image) < end


async def _list(request: ApiRequest) -> list[Json]:
    filters = request.filters(("before", "dangling", "label", "reference", "since", "until"))
    patterns, dangling = values_of(filters, "reference"), switch_of(filters, "dangling")
    if request.api.asked < 41 and request.query("filter"):
        patterns.append(request.query("filter"))
    images, has_age, found = _images(request), _age_test(request, filters), []
    hidden = {"Containers": -1} if request.api.asked < 51 else {}
    hidden |= {} if request.flag("shared-size") else {"SharedSize": -1}
    for image in sorted(images.by_id.values(), key=lambda image: -image.pushed_at):
        references = images.references(image)
        if patterns:
            references = [one for one in references if any(_matches(one, to) for to in patterns)]
        if dangling and _names_json(references)["RepoTags"]:
            continue
        if not references and (patterns or dangling is False):
            continue
        if has_age(image) and has_labels({}, filters):
            found.append(_summary_json(request, image, references) | hidden)
    return found


async def _inspect(request: ApiRequest) -> Json:
    image, version = _images(request).find(request.ref), request.api.asked
    if image is None:
        prefix = f"no such image: {request.ref}: " if version < 42 else ""
        raise ApiError(404, f"{prefix}No such image: {tagged(request.ref)}")
    known = request.session.world.images.of(image.name)
    config = IMAGE_CONFIG | {"Entrypoint": known.entrypoint or None, "Cmd": known.command or None}
    return {
        "Id": image.id,
        **_names_json(_images(request).references(image)),
        **dict.fromkeys(("Parent", "Comment", "DockerVersion", "Author"), ""),
        "Created": request.timestamp(request.host.wall(image.pushed_at)),
        **({"Container": "", "ContainerConfig": IMAGE_CONFIG} if version < 45 else {}),
        "Config": config if version < 50 else {key: config[key] for key in _CONFIG_SINCE_1_50},
        "Architecture": image_architecture(request.host.config.description.architecture),
        "Os": request.host.config.description.os,
        "Size": 0,
        **({"VirtualSize": 0} if version < 44 else {}),
        "GraphDriver": {
            "Data": dict.fromkeys(("MergedDir", "UpperDir", "WorkDir"), ""),
            "Name": "overlay2",
        },
        "RootFS": {"Type": "layers", "Layers": []},
        "Metadata": {"LastTagTime": NEVER},
    }


# ── the registry ─────────────────────────────────────────────────────────────────────────────


def image_to_run(request: ApiRequest, name: str) -> Image:
    """Return the image for a new container; pull it if the node lacks it."""
    images = _images(request)
    if images.find(name) is None and is_image_name(name) and images.registry.find(name):
        _record(request, "pull", name)
    with _as_api_errors():
        return images.get(name)


async def _pull(request: ApiRequest) -> Response:
    if request.query("fromSrc"):
        raise not_simulated("importing images")
    name, tag = request.query("fromImage"), request.query("tag")
    _check_name(name)
    if tag:
        name = f"{repository(name)}{'@' if ':' in tag else ':'}{tag}"
        _check_name(name)
    with _as_api_errors():
        lines = _images(request).copy().pull(name)
    _record(request, "pull", name)
    version = tagged(name).removeprefix(repository(name))[1:]
    parts = [{"status": f"Pulling from {repository(name)}", "id": version}]
    parts += [{"status": line} for line in lines]

    async def progress() -> Chunks:  # docker-py reads an answer that isn't chunked as one object
        for part in parts:
            yield json_line(part)

    return Stream(progress(), "application/json")


def _platforms_json(request: ApiRequest) -> list[Json]:
    """List the platforms of an image: it is built for those of all nodes.

    Clients copy them into a service's placement, where they exclude all other nodes.
    """
    machines = [host.config.description for host in request.engines.hosts.values()]
    found = {(one.os, image_architecture(one.architecture)) for one in machines}
    return [{"architecture": architecture, "os": system} for system, architecture in sorted(found)]


async def _distribution(request: ApiRequest) -> Json:
    _check_name(request.ref)
    registry = request.session.world.registry
    if not registry.is_down and registry.digest_of(request.ref) is None:
        raise ApiError(404, "manifest unknown")
    with _as_api_errors():
        digest = registry.get(request.ref).digest
    kind = "application/vnd.docker.distribution.manifest.v2+json"
    return {
        "Descriptor": {"mediaType": kind, "digest": digest, "size": 528},
        "Platforms": _platforms_json(request),
    }


# ── tags and removal ─────────────────────────────────────────────────────────────────────────


async def _tag(request: ApiRequest) -> Response:
    name, tag = request.query("repo"), request.query("tag")
    _check_name(name)
    if "@" in name:
        raise ApiError(400, "cannot import digest reference")
    if tag:
        name = f"{repository(name)}:{tag}"
        if "@" in tag or "/" in tag or not is_image_name(name):
            raise ApiError(400, "invalid tag format")
    if repository(name) == "sha256":
        raise ApiError(400, "refusing to create an ambiguous tag using digest algorithm as name")
    with _as_api_errors():
        image = _images(request).get(request.ref)
    _record(request, "tag", image.id, name)
    return Response(status_code=201)


def _remove_all(request: ApiRequest, names: Sequence[str], *, force: bool) -> list[Json]:
    images, containers, removed = _images(request).copy(), _containers(request), list[Removal]()
    with _as_api_errors():
        for name in names:
            removed += images.remove(name, containers, force=force)
    if names:
        _record(request, "rmi", "--force", *names)
    return [{one.kind: one.name} for one in removed]


async def _remove(request: ApiRequest) -> list[Json]:
    return _remove_all(request, [request.ref], force=request.flag("force"))


async def _prune(request: ApiRequest) -> Json:
    filters = request.filters(("dangling", "label", "label!", "until"))
    with_tagged, has_age = switch_of(filters, "dangling") is False, _age_test(request, filters)
    unused = _images(request).unused(_containers(request), with_tagged=with_tagged)
    ids = [image.id for image in unused if has_age(image) and has_labels({}, filters)]
    removed = _remove_all(request, ids, force=True)
    request.daemon.report_object("image", "prune", "", request.wall, {"reclaimed": "0"})
    return {"ImagesDeleted": removed or None, "SpaceReclaimed": 0}


async def _prune_builds(request: ApiRequest) -> Json:
    """Answer as an engine does that has never built an image."""
    return {"CachesDeleted": None, "SpaceReclaimed": 0}


ROUTES: Routes = {
    "GET /images/json": _list,
    "GET /images/{ref:path}/json": _inspect,
    "POST /images/create": _pull,
    "POST /images/prune": _prune,
    "POST /images/{ref:path}/tag": _tag,
    "DELETE /images/{ref:path}": _remove,
    "POST /build/prune": _prune_builds,
    "GET /distribution/{ref:path}/json": _distribution,
}
