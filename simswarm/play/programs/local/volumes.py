"""Implement `docker volume` for the volumes of the current node, and for cluster volumes."""

from __future__ import annotations

from functools import partial

from simswarm.docker.client.commands import GROUPS
from simswarm.docker.client.commands.volume import (
    format_volume_list,
    get_requested_name,
    is_cluster_volume_requested,
)
from simswarm.docker.flags import FILTER, Flag, ParsedArguments
from simswarm.docker.values import parse_key_value
from simswarm.play.program import Invocation
from simswarm.play.programs.local.command import (
    PRUNE_FLAGS,
    LocalCommand,
    apply_to_each,
    define_command,
    format_prune_report,
)
from simswarm.play.programs.local.daemon_client import DaemonClient, encode_filters
from simswarm.play.programs.swarm_commands import run_swarm_command


async def _list_volumes(invocation: Invocation, parsed: ParsedArguments) -> int:
    query = {"filters": encode_filters(parsed)}
    volumes = (await DaemonClient(invocation).call("GET /volumes", query=query))["Volumes"]
    cluster = parsed.is_set("cluster")
    await invocation.print(format_volume_list(volumes, parsed.list_format, cluster=cluster))
    return 0


async def _create_volume(invocation: Invocation, parsed: ParsedArguments) -> int:
    if is_cluster_volume_requested(parsed):
        flags = [f"--{flag}={value}" for flag, values in parsed.given.items() for value in values]
        return await run_swarm_command(invocation, ["volume", "create", *flags, "--", *parsed.args])
    body = {
        "Name": get_requested_name(parsed),
        "Driver": parsed.last("driver") or "local",
        "DriverOpts": dict(parsed.convert_all("opt", parse_key_value)),
        "Labels": dict(parsed.convert_all("label", parse_key_value)),
    }
    volume = await DaemonClient(invocation).call("POST /volumes/create", body=body)
    await invocation.print(volume["Name"])
    return 0


async def _remove_volumes(invocation: Invocation, parsed: ParsedArguments) -> int:
    client = DaemonClient(invocation)
    force = parsed.is_set("force")
    listed = (await client.call("GET /volumes"))["Volumes"]
    known = {volume["Name"] for volume in listed if "ClusterVolume" in volume}
    # A local volume takes precedence over a cluster volume of the same name.
    cluster_names = [
        name for name in parsed.args if name in known - client.request.daemon.volumes.keys()
    ]
    other_names = [name for name in parsed.args if name not in cluster_names]
    remove = partial(client.call, "DELETE /volumes/{ref}", query={"force": str(force)})
    status = await apply_to_each(invocation, other_names, remove)
    if cluster_names:
        words = ["volume", "rm", *(["--force"] if force else []), *cluster_names]
        status = max(status, await run_swarm_command(invocation, words))
    return status


async def _prune_volumes(invocation: Invocation, parsed: ParsedArguments) -> int:
    extra_filters = [("all", "true")] if parsed.is_set("all") else []
    query = {"filters": encode_filters(parsed, *extra_filters)}
    report = await DaemonClient(invocation).call("POST /volumes/prune", query=query)
    await invocation.print(format_prune_report("Volumes", report["VolumesDeleted"]))
    return 0


_LIST_SYNTAX = GROUPS["volume"].commands["ls"]
LIST = LocalCommand(
    _LIST_SYNTAX._replace(flags=_LIST_SYNTAX.flags.with_flags(FILTER)),
    _list_volumes,
)
CREATE = LocalCommand(GROUPS["volume"].commands["create"], _create_volume)
REMOVE = LocalCommand(GROUPS["volume"].commands["rm"], _remove_volumes)
PRUNE = define_command(
    _prune_volumes,
    "Remove the unused volumes of this node",
    PRUNE_FLAGS.with_flags(Flag("all", "switch", "a", help="Include named volumes")),
)
