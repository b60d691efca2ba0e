"""Implement the commands that list containers, their ports and their processes.

Source: docker/cli cli/command/formatter/container.go.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.docker.addresses import Endpoint
from simswarm.docker.client.formatters.table import LABELS, Columns, align_columns, format_list
from simswarm.docker.flags import FILTER, FORMAT, QUIET, Flag, FlagSet, ParsedArguments, go_quote
from simswarm.docker.units import (
    SHORT_ID,
    format_api_timestamp,
    format_go_time,
    format_time_ago,
    truncate_with_ellipsis,
)
from simswarm.docker.values import parse_integer
from simswarm.play.program import CommandError, Invocation
from simswarm.play.programs.local.command import define_command
from simswarm.play.programs.local.daemon_client import DaemonClient, encode_filters
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND, Instant

_COMMAND_WIDTH = 20
_MOUNT_WIDTH = 15
_COLUMNS = Columns(
    "ID Image Command RunningFor Status Ports Names",
    "CreatedAt State Size Labels Mounts LocalVolumes Networks",
    {"ID": "CONTAINER ID", "RunningFor": "CREATED"},
    type="*formatter.ContainerContext",
)


async def _list_containers(invocation: Invocation, parsed: ParsedArguments) -> int:
    client = DaemonClient(invocation)
    last = parsed.convert_last("last", parse_integer)
    query = {
        "all": str(parsed.is_set("all")),
        "limit": str(int(parsed.is_set("latest")) if last is None else last),
        "filters": encode_filters(parsed),
    }
    rows = [
        _build_row(container, client.request.wall, truncate=not parsed.is_set("no-trunc"))
        for container in await client.call("GET /containers/json", query=query)
    ]
    await invocation.print(format_list(_COLUMNS, rows, parsed.list_format))
    return 0


def _build_row(container: JsonObject, now: Instant, *, truncate: bool) -> JsonObject:
    id = container["Id"]
    image = container["Image"]
    command = container["Command"]
    mounts = [mount.get("Name") or mount["Source"] for mount in container["Mounts"]]
    if truncate:
        id = id[:SHORT_ID]
        command = truncate_with_ellipsis(command, _COMMAND_WIDTH)
        is_image_id = image.startswith("sha256:")
        image = image.removeprefix("sha256:")[:SHORT_ID] if is_image_id else image.partition("@")[0]
        mounts = [truncate_with_ellipsis(mount, _MOUNT_WIDTH) for mount in mounts]
    created = format_api_timestamp(container["Created"] * SECOND)
    labels = container["Labels"]
    return {
        "ID": id,
        "Image": image,
        "Command": go_quote(command),
        "CreatedAt": format_go_time(created),
        "RunningFor": format_time_ago(created, now),
        "State": container["State"],
        "Status": container["Status"],
        "Ports": _format_ports(container["Ports"]),
        "Names": container["Names"][0].removeprefix("/"),
        "Size": "0B",
        "Labels": ",".join(f"{key}={value}" for key, value in labels.items()),
        "Mounts": ",".join(mounts),
        "LocalVolumes": str(sum(mount.get("Driver") == "local" for mount in container["Mounts"])),
        "Networks": ",".join(container["NetworkSettings"]["Networks"]),
        LABELS: labels,
    }


def _format_ports(ports: Sequence[JsonObject]) -> str:
    return ", ".join(
        f"{Endpoint(port['IP'], port['PublicPort'])}->{port['PrivatePort']}/{port['Type']}"
        for port in ports
    )


async def _list_ports(invocation: Invocation, parsed: ParsedArguments) -> int:
    name, *selection = parsed.args
    container = await DaemonClient(invocation).call("GET /containers/{ref}/json", name)
    bindings = [
        (port, str(Endpoint(binding["HostIp"], int(binding["HostPort"]))))
        for port, port_bindings in container["NetworkSettings"]["Ports"].items()
        for binding in port_bindings
    ]
    if selection:
        wanted = selection[0] if "/" in selection[0] else f"{selection[0]}/tcp"
        lines = [address for port, address in bindings if port == wanted]
        if not lines:
            raise CommandError(f"Error: No public port '{wanted}' published for {name}")
    else:
        lines = [f"{port} -> {address}" for port, address in bindings]
    await invocation.print("\n".join(lines))
    return 0


async def _list_processes(invocation: Invocation, parsed: ParsedArguments) -> int:
    table = await DaemonClient(invocation).call("GET /containers/{ref}/top", parsed.args[0])
    await invocation.print(align_columns([table["Titles"], *table["Processes"]]))
    return 0


PS = define_command(
    _list_containers,
    "List the containers on this node",
    FlagSet(
        Flag("all", "switch", "a", help="Include containers that aren't running"),
        FILTER,
        FORMAT,
        Flag("last", shorthand="n", help="Show this many of the newest containers, in any state"),
        Flag("latest", "switch", "l", help="Show the newest container, in any state"),
        Flag("no-trunc", "switch", help="Show ids, images and commands in full"),
        QUIET,
        Flag("size", "switch", "s", supported=False),
    ),
)
PORT = define_command(
    _list_ports,
    "List the ports that a container publishes on its node",
    FlagSet(),
    "CONTAINER [PRIVATE_PORT[/PROTO]]",
    (1, 2),
)
TOP = define_command(
    _list_processes, "Show the main process of a container", FlagSet(), "CONTAINER", (1, 1)
)
