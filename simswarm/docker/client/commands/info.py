"""The command `docker info`: the state of the swarm on one node, and nothing else of the engine.

Source: docker/cli cli/command/system/info.go; moby daemon/cluster/swarm.go (Info).
"""

from __future__ import annotations

import re

from simswarm.docker.api.object_json import Json
from simswarm.docker.client.command import Command, CommandContext, Scripted, Syntax
from simswarm.docker.client.script import Script, ask, expect_result
from simswarm.docker.errors import FROM_DAEMON, daemon_error
from simswarm.docker.flags import Flag, FlagSet, Parsed
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.gotemplate import render
from simswarm.swarm.wire.control import CallFailed, GetInfo, Info, ListNodes, NodeList

_FIELDS = ("NodeID", "LocalNodeState", "ControlAvailable", "Error", "Nodes", "Managers")


def _swarm() -> Script[Json]:
    """Return the field `Swarm`. A manager without a leader shows the error of its request."""
    info = yield from ask(GetInfo(), Info)
    shown: Json = {
        "NodeID": info.node_id,
        "LocalNodeState": info.state,
        "ControlAvailable": info.controls,
        "Error": info.error,
        "Nodes": 0,
        "Managers": 0,
    }
    if not info.controls:
        return shown
    result = yield ListNodes()
    if isinstance(result, CallFailed):
        return shown | {"Error": daemon_error(result).removeprefix(FROM_DAEMON)}
    found = expect_result(result, NodeList)
    return shown | {"Nodes": len(found.nodes), "Managers": len(found.managers)}


def _show(parsed: Parsed, context: CommandContext) -> Script[str]:
    swarm = yield from _swarm()
    if form := parsed.last("format"):
        return render(form, {"Swarm": swarm})
    lines = ["Server:", f" Swarm: {swarm['LocalNodeState']}"]
    if swarm["LocalNodeState"] not in ("inactive", "locked"):
        lines.append(f"  NodeID: {swarm['NodeID']}")
        lines += [f"  Error: {swarm['Error']}"] if swarm["Error"] else []
        lines.append(f"  Is Manager: {str(swarm['ControlAvailable']).lower()}")
    if swarm["Nodes"]:
        lines += [f"  Managers: {swarm['Managers']}", f"  Nodes: {swarm['Nodes']}"]
    return "\n".join(lines)


def _checked(parsed: Parsed) -> Command:
    form = parsed.last("format") or ""
    code = re.sub(r'"[^"]*"', "", " ".join(re.findall(r"{{(.*?)}}", form)))
    if form == "json" or not {"Swarm", *_FIELDS}.issuperset(re.findall(r"\.([A-Za-z]\w*)", code)):
        fields = ", ".join(f".Swarm.{name}" for name in _FIELDS)
        raise Unsupported(f"docker info --format has only {fields}; simswarm serve has all fields")
    return Scripted(_show, parsed)


INFO = Syntax(_checked, FlagSet(Flag("format", shorthand="f")))
