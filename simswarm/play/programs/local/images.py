"""Implement `docker images`.

Source: docker/cli cli/command/formatter/image.go.
"""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.docker.client.formatters.table import Columns, format_list
from simswarm.docker.flags import FILTER, FORMAT, QUIET, Flag, FlagSet, ParsedArguments
from simswarm.docker.units import SHORT_ID, format_api_timestamp, format_go_time, format_time_ago
from simswarm.play.program import Invocation
from simswarm.play.programs.local.command import define_command
from simswarm.play.programs.local.daemon_client import DaemonClient, encode_filters
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.model.image_names import repository

_NONE = "<none>"
_COLUMNS = Columns(
    "Repository Tag ID CreatedSince Size",
    "Digest CreatedAt",
    {"ID": "IMAGE ID", "CreatedSince": "CREATED"},
    type="*formatter.imageContext",
)


async def _list_images(invocation: Invocation, parsed: ParsedArguments) -> int:
    client = DaemonClient(invocation)
    query = {"filters": encode_filters(parsed, *(("reference", name) for name in parsed.args))}
    rows = [
        row
        for image in await client.call("GET /images/json", query=query)
        for row in _build_rows(image, client.request.wall, truncate=not parsed.is_set("no-trunc"))
    ]
    columns = _COLUMNS
    if parsed.is_set("digests"):
        columns = columns._replace(default_fields="Repository Tag Digest ID CreatedSince Size")
    await invocation.print(format_list(columns, rows, parsed.list_format))
    return 0


def _build_rows(image: JsonObject, now: Instant, *, truncate: bool) -> Iterator[JsonObject]:
    """Yield a row for each tag of an image, or for each digest if it has no tag."""
    digests = dict(reference.split("@") for reference in image["RepoDigests"] or ())
    names = [
        (repository(reference), reference.rpartition(":")[2])
        for reference in image["RepoTags"] or ()
    ]
    created = format_api_timestamp(image["Created"] * SECOND)
    for name, tag in names or [(name, _NONE) for name in digests or [_NONE]]:
        yield {
            "Repository": name,
            "Tag": tag,
            "Digest": digests.get(name, _NONE),
            "ID": image["Id"].removeprefix("sha256:")[:SHORT_ID] if truncate else image["Id"],
            "CreatedSince": format_time_ago(created, now),
            "CreatedAt": format_go_time(created),
            "Size": "0B",
        }


IMAGES = define_command(
    _list_images,
    "List the images on this node",
    FlagSet(
        Flag("all", "switch", "a", help="Ignored: there are no intermediate images"),
        Flag("digests", "switch", help="Show digests"),
        FILTER,
        FORMAT,
        Flag("no-trunc", "switch", help="Show ids in full"),
        QUIET,
    ),
    "[REPOSITORY[:TAG]]",
    (0, 1),
)
