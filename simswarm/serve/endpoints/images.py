"""Serve `/images` and `/distribution`: a node's images and the simulated registry.

Images have no content. Tasks use the same images, so each change is recorded as a docker command.
Conflicts are detected beforehand on a copy of the node's images, because the containers that
clients have added or removed are tracked only in the `Daemon`. The recorded command then uses
`--force`.

Source: moby daemon/images/image_list.go, api/server/router/image.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from fnmatch import fnmatchcase

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError, NotSimulatedError
from simswarm.docker.client.filters import Filters
from simswarm.scenario.model import Event
from simswarm.scenario.model.machines import to_image_architecture
from simswarm.serve.endpoints.pruning import (
    get_filter_values,
    has_labels,
    parse_bool_filter,
    parse_until_filter,
)
from simswarm.serve.request import NEVER, ApiRequest, Routes
from simswarm.serve.streams import Chunks, Stream, encode_json_line
from simswarm.swarm.base.errors import FailedPrecondition, NotFound, Unavailable
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.model.image_names import is_image_name, normalize_image_reference, repository
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.machine.node_images import ImageRemoval, NodeImages
from simswarm.worlds.sim.machine.registry import Image

IMAGE_CONFIG: JsonObject = {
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


def _get_image_store(request: ApiRequest) -> NodeImages:
    return request.host.engine.images


def _get_containers(request: ApiRequest) -> list[Container]:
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


def _inject_docker_command(request: ApiRequest, *words: str) -> None:
    """Run a docker image command as a recorded simulation event, so that replays reproduce it."""
    line = shlex.join(("--host", request.name, *words))
    request.session.inject(Event.model_validate({"at": "0s", "docker": line}))


def _check_image_name(name: str) -> None:
    if not is_image_name(name):
        start = name.partition(":")[0]
        reason = "" if start == start.lower() else ": repository name must be lowercase"
        raise ApiError(400, f"invalid reference format{reason}")


def _get_creation_time(request: ApiRequest, image: Image) -> Instant:
    return request.to_client_time(request.host.wall(image.pushed_at))


# ── lists ────────────────────────────────────────────────────────────────────────────────────


def _build_image_names_json(references: Sequence[str]) -> dict[str, list[str]]:
    return {
        "RepoDigests": [name for name in references if "@" in name],
        "RepoTags": [name for name in references if "@" not in name],
    }


def _build_image_summary_json(
    request: ApiRequest, image: Image, references: Sequence[str]
) -> JsonObject:
    names = _build_image_names_json(references)
    if not references and request.api.requested < 43:
        names = {"RepoDigests": ["<none>@<none>"], "RepoTags": ["<none>:<none>"]}
    return {
        "Containers": sum(container.image.id == image.id for container in _get_containers(request)),
        "Created": _get_creation_time(request, image) // SECOND,
        "Id": image.id,
        "Labels": None,
        "ParentId": "",
        **{
            key: values or (None if request.api.requested < 43 else [])
            for key, values in names.items()
        },
        "SharedSize": 0,
        "Size": 0,
        **({"VirtualSize": 0} if request.api.requested < 44 else {}),
    }


def build_image_disk_usage(request: ApiRequest) -> list[JsonObject]:
    """Return the node's images in the format of `docker system df`."""
    images = _get_image_store(request)
    return [
        _build_image_summary_json(request, image, images.references(image))
        for image in images.by_id.values()
    ]


def _matches_reference_pattern(reference: str, pattern: str) -> bool:
    """Match a reference or its repository like Go's `path.Match`: `*` doesn't match a slash."""
    if "[" in re.sub(r"\[[^\]]+\]", "", pattern):
        raise ApiError(500, "syntax error in pattern")
    parts = pattern.replace("[^", "[!").split("/")
    names = (reference.split("/"), repository(reference).split("/"))
    return any(len(name) == len(parts) and all(map(fnmatchcase, name, parts)) for name in names)


def _build_age_filter(request: ApiRequest, filters: Filters) -> Callable[[Image], bool]:
    """Return a predicate that applies the `since`, `before` and `until` filters to an image."""
    with _as_api_errors():
        earlier, later = (
            [
                _get_creation_time(request, _get_image_store(request).get(name))
                for name in get_filter_values(filters, key)
            ]
            for key in ("since", "before")
        )
    if (until := parse_until_filter(request, filters)) is not None:
        later.append(until)
    start, end = max(earlier, default=-1), min(later, default=2**64)
    return lambda image: start < _get_creation_time(request, image) < end


async def _list_images(request: ApiRequest) -> list[JsonObject]:
    filters = request.filters(("before", "dangling", "label", "reference", "since", "until"))
    patterns = get_filter_values(filters, "reference")
    dangling = parse_bool_filter(filters, "dangling")
    if request.api.requested < 41 and request.query("filter"):
        patterns.append(request.query("filter"))
    images = _get_image_store(request)
    matches_age = _build_age_filter(request, filters)
    omitted_counts = {"Containers": -1} if request.api.requested < 51 else {}
    omitted_counts |= {} if request.parse_bool("shared-size") else {"SharedSize": -1}
    summaries = []
    for image in sorted(images.by_id.values(), key=lambda image: -image.pushed_at):
        references = images.references(image)
        if patterns:
            references = [
                reference
                for reference in references
                if any(_matches_reference_pattern(reference, pattern) for pattern in patterns)
            ]
        if dangling and _build_image_names_json(references)["RepoTags"]:
            continue
        if not references and (patterns or dangling is False):
            continue
        if matches_age(image) and has_labels({}, filters):
            summaries.append(_build_image_summary_json(request, image, references) | omitted_counts)
    return summaries


async def _inspect_image(request: ApiRequest) -> JsonObject:
    image = _get_image_store(request).find(request.ref)
    version = request.api.requested
    if image is None:
        prefix = f"no such image: {request.ref}: " if version < 42 else ""
        raise ApiError(404, f"{prefix}No such image: {normalize_image_reference(request.ref)}")
    behaviour = request.session.world.images.of(image.name)
    config = IMAGE_CONFIG | {
        "Entrypoint": behaviour.entrypoint or None,
        "Cmd": behaviour.command or None,
    }
    return {
        "Id": image.id,
        **_build_image_names_json(_get_image_store(request).references(image)),
        **dict.fromkeys(("Parent", "Comment", "DockerVersion", "Author"), ""),
        "Created": request.timestamp(request.host.wall(image.pushed_at)),
        **({"Container": "", "ContainerConfig": IMAGE_CONFIG} if version < 45 else {}),
        "Config": config if version < 50 else {key: config[key] for key in _CONFIG_SINCE_1_50},
        "Architecture": to_image_architecture(request.host.config.description.architecture),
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


def get_or_pull_image(request: ApiRequest, name: str) -> Image:
    """Return the image for a new container, and pull it first if it is missing on the node."""
    images = _get_image_store(request)
    if images.find(name) is None and is_image_name(name) and images.registry.find(name):
        _inject_docker_command(request, "pull", name)
    with _as_api_errors():
        return images.get(name)


async def _pull_image(request: ApiRequest) -> Response:
    if request.query("fromSrc"):
        raise NotSimulatedError("importing images")
    name = request.query("fromImage")
    tag = request.query("tag")
    _check_image_name(name)
    if tag:
        name = f"{repository(name)}{'@' if ':' in tag else ':'}{tag}"
        _check_image_name(name)
    with _as_api_errors():
        lines = _get_image_store(request).copy().pull(name)
    _inject_docker_command(request, "pull", name)
    version = normalize_image_reference(name).removeprefix(repository(name))[1:]
    parts = [{"status": f"Pulling from {repository(name)}", "id": version}]
    parts += [{"status": line} for line in lines]

    async def progress() -> Chunks:
        # Send chunks, because docker-py parses an unchunked response as a single JSON object.
        for part in parts:
            yield encode_json_line(part)

    return Stream(progress(), "application/json")


def _build_platforms_json(request: ApiRequest) -> list[JsonObject]:
    """Return the platforms of an image: every image supports the platforms of all nodes.

    Clients copy this list into a service's placement, which excludes nodes of any other platform.
    """
    machines = [host.config.description for host in request.engines.hosts.values()]
    platforms = {(machine.os, to_image_architecture(machine.architecture)) for machine in machines}
    return [
        {"architecture": architecture, "os": system} for system, architecture in sorted(platforms)
    ]


async def _inspect_distribution(request: ApiRequest) -> JsonObject:
    _check_image_name(request.ref)
    registry = request.session.world.registry
    if not registry.is_down and registry.resolve_digest(request.ref) is None:
        raise ApiError(404, "manifest unknown")
    with _as_api_errors():
        digest = registry.get(request.ref).digest
    kind = "application/vnd.docker.distribution.manifest.v2+json"
    return {
        "Descriptor": {"mediaType": kind, "digest": digest, "size": 528},
        "Platforms": _build_platforms_json(request),
    }


# ── tags and removal ─────────────────────────────────────────────────────────────────────────


async def _tag_image(request: ApiRequest) -> Response:
    name = request.query("repo")
    tag = request.query("tag")
    _check_image_name(name)
    if "@" in name:
        raise ApiError(400, "cannot import digest reference")
    if tag:
        name = f"{repository(name)}:{tag}"
        if "@" in tag or "/" in tag or not is_image_name(name):
            raise ApiError(400, "invalid tag format")
    if repository(name) == "sha256":
        raise ApiError(400, "refusing to create an ambiguous tag using digest algorithm as name")
    with _as_api_errors():
        image = _get_image_store(request).get(request.ref)
    _inject_docker_command(request, "tag", image.id, name)
    return Response(status_code=201)


def _remove_images(request: ApiRequest, names: Sequence[str], *, force: bool) -> list[JsonObject]:
    images = _get_image_store(request).copy()
    containers = _get_containers(request)
    removed: list[ImageRemoval] = []
    with _as_api_errors():
        for name in names:
            removed += images.remove(name, containers, force=force)
    if names:
        _inject_docker_command(request, "rmi", "--force", *names)
    return [{removal.kind: removal.name} for removal in removed]


async def _remove_image(request: ApiRequest) -> list[JsonObject]:
    return _remove_images(request, [request.ref], force=request.parse_bool("force"))


async def _prune_images(request: ApiRequest) -> JsonObject:
    filters = request.filters(("dangling", "label", "label!", "until"))
    with_tagged = parse_bool_filter(filters, "dangling") is False
    matches_age = _build_age_filter(request, filters)
    unused = _get_image_store(request).list_unused(
        _get_containers(request), with_tagged=with_tagged
    )
    ids = [image.id for image in unused if matches_age(image) and has_labels({}, filters)]
    removed = _remove_images(request, ids, force=True)
    request.daemon.emit_object_event("image", "prune", "", request.wall, {"reclaimed": "0"})
    return {"ImagesDeleted": removed or None, "SpaceReclaimed": 0}


async def _prune_build_cache(request: ApiRequest) -> JsonObject:
    """Handle `docker builder prune` by reporting that there was no build cache to remove."""
    return {"CachesDeleted": None, "SpaceReclaimed": 0}


ROUTES: Routes = {
    "GET /images/json": _list_images,
    "GET /images/{ref:path}/json": _inspect_image,
    "POST /images/create": _pull_image,
    "POST /images/prune": _prune_images,
    "POST /images/{ref:path}/tag": _tag_image,
    "DELETE /images/{ref:path}": _remove_image,
    "POST /build/prune": _prune_build_cache,
    "GET /distribution/{ref:path}/json": _inspect_distribution,
}
