"""Implements `docker info`, limited to the node's swarm state.

Source: docker/cli cli/command/system/info.go; moby daemon/cluster/swarm.go (Info).
"""

from __future__ import annotations

import re

from simswarm.docker.api.object_json import Json
from simswarm.docker.client.command import Command, CommandContext, ScriptedCommand, Syntax
from simswarm.docker.client.script import Script, expect_result, send_request
from simswarm.docker.errors import FROM_DAEMON, format_daemon_error
from simswarm.docker.flags import Flag, FlagSet, ParsedArguments
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.gotemplate import render
from simswarm.swarm.wire.control import CallFailed, GetInfo, Info, ListNodes, NodeList

_FIELDS = ("NodeID", "LocalNodeState", "ControlAvailable", "Error", "Nodes", "Managers")


def _fetch_swarm_info() -> Script[Json]:
    """Return the `Swarm` section of `docker info`.

    If the nodes cannot be listed, for example because there is no leader, the section includes the
    error.
    """
    info = yield from send_request(GetInfo(), Info)
    fields: Json = {
        "NodeID": info.node_id,
        "LocalNodeState": info.state,
        "ControlAvailable": info.controls,
        "Error": info.error,
        "Nodes": 0,
        "Managers": 0,
    }
    if not info.controls:
        return fields
    result = yield ListNodes()
    if isinstance(result, CallFailed):
        return fields | {"Error": format_daemon_error(result).removeprefix(FROM_DAEMON)}
    listing = expect_result(result, NodeList)
    return fields | {"Nodes": len(listing.nodes), "Managers": len(listing.managers)}


def _show_info(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    swarm = yield from _fetch_swarm_info()
    if template := parsed.last("format"):
        return render(template, {"Swarm": swarm})
    lines = ["Server:", f" Swarm: {swarm['LocalNodeState']}"]
    if swarm["LocalNodeState"] not in ("inactive", "locked"):
        lines.append(f"  NodeID: {swarm['NodeID']}")
        if swarm["Error"]:
            lines.append(f"  Error: {swarm['Error']}")
        lines.append(f"  Is Manager: {str(swarm['ControlAvailable']).lower()}")
    if swarm["Nodes"]:
        lines += [f"  Managers: {swarm['Managers']}", f"  Nodes: {swarm['Nodes']}"]
    return "\n".join(lines)


def _make_info_command(parsed: ParsedArguments) -> Command:
    template = parsed.last("format") or ""
    code = re.sub(r'"[^"]*"', "", " ".join(re.findall(r"{{(.*?)}}", template)))
    if template == "json" or not {"Swarm", *_FIELDS}.issuperset(
        re.findall(r"\.([A-Za-z]\w*)", code)
    ):
        fields = ", ".join(f".Swarm.{name}" for name in _FIELDS)
        raise Unsupported(
            f"docker info --format supports only {fields}; use simswarm serve for other fields"
        )
    return ScriptedCommand(_show_info, parsed)


INFO = Syntax(_make_info_command, FlagSet(Flag("format", shorthand="f")))
