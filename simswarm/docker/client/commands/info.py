"""Implements `docker info`, limited to the node's swarm state.

Source: docker/cli cli/command/system/info.go; moby daemon/cluster/swarm.go (Info).
"""

from __future__ import annotations

import re

from simswarm.docker.addresses import NodeAddresses
from simswarm.docker.client.command import Command, CommandContext, ScriptedCommand, Syntax
from simswarm.docker.client.script import Script, expect_result, send_request
from simswarm.docker.errors import FROM_DAEMON, format_daemon_error
from simswarm.docker.flags import Flag, FlagSet, ParsedArguments
from simswarm.docker.units import format_human_duration
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.gotemplate import render
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.model.defaults import ADDRESS_POOL
from simswarm.swarm.wire.control import CallFailed, GetInfo, Info, ListNodes, NodeList

_FIELDS = ("NodeID", "NodeAddr", "LocalNodeState", "ControlAvailable", "Error", "Nodes", "Managers")


def _fetch_swarm_info(addresses: NodeAddresses) -> Script[JsonObject]:
    """Return the `Swarm` section of `docker info`.

    If the nodes cannot be listed, for example because there is no leader, the section includes the
    error.
    """
    info = yield from send_request(GetInfo(), Info)
    fields: JsonObject = {
        "NodeID": info.node_id,
        "NodeAddr": addresses.get_ip(info.name) if info.bound else "",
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
    peers = [
        {"NodeID": manager.node_id, "Addr": str(addresses.get_endpoint(manager.address))}
        for manager in listing.managers
    ]
    return fields | {"Nodes": len(listing.nodes), "Managers": len(peers), "RemoteManagers": peers}


def _show_info(parsed: ParsedArguments, context: CommandContext) -> Script[str]:
    swarm = yield from _fetch_swarm_info(context.addresses)
    if template := parsed.last("format"):
        return render(template, {"Swarm": swarm})
    return "\n".join(["Server:", *format_swarm_section(swarm)])


def format_swarm_section(swarm: JsonObject) -> list[str]:
    """Format the `Swarm` section, including the swarm's settings if `swarm` contains them."""
    lines = [f" Swarm: {swarm['LocalNodeState']}"]
    if swarm["LocalNodeState"] in ("inactive", "locked"):
        return lines
    lines.append(f"  NodeID: {swarm['NodeID']}")
    if swarm["Error"]:
        lines.append(f"  Error: {swarm['Error']}")
    lines.append(f"  Is Manager: {str(swarm['ControlAvailable']).lower()}")
    if swarm.get("Nodes"):
        counts = [f"  Managers: {swarm['Managers']}", f"  Nodes: {swarm['Nodes']}"]
        if cluster := swarm.get("Cluster"):
            lines += [f"  ClusterID: {cluster['ID']}", *counts, *_format_settings(cluster)]
        else:
            lines += counts
    lines.append(f"  Node Address: {swarm['NodeAddr']}")
    if peers := swarm.get("RemoteManagers"):
        lines += ["  Manager Addresses:", *sorted(f"   {peer['Addr']}" for peer in peers)]
    return lines


def _format_settings(cluster: JsonObject) -> list[str]:
    spec = cluster["Spec"]
    raft = spec["Raft"]
    authority = spec["CAConfig"]
    external = [f"     cfssl: {item['URL']}" for item in authority.get("ExternalCAs") or ()]
    heartbeat = spec["Dispatcher"].get("HeartbeatPeriod", 0)
    return [
        f"  Default Address Pool: {'  '.join(cluster['DefaultAddrPool'] or [ADDRESS_POOL])}",
        f"  SubnetSize: {cluster['SubnetSize']}",
        f"  Data Path Port: {cluster['DataPathPort']}",
        "  Orchestration:",
        f"   Task History Retention Limit: {spec['Orchestration']['TaskHistoryRetentionLimit']}",
        "  Raft:",
        f"   Snapshot Interval: {raft.get('SnapshotInterval', 0)}",
        f"   Number of Old Snapshots to Retain: {raft.get('KeepOldSnapshots', 0)}",
        f"   Heartbeat Tick: {raft['HeartbeatTick']}",
        f"   Election Tick: {raft['ElectionTick']}",
        "  Dispatcher:",
        f"   Heartbeat Period: {format_human_duration(heartbeat)}",
        "  CA Configuration:",
        f"   Expiry Duration: {format_human_duration(authority.get('NodeCertExpiry', 0))}",
        f"   Force Rotate: {authority.get('ForceRotate', 0)}",
        *(["   External CAs:", *external] if external else []),
        f"  Autolock Managers: {str(spec['EncryptionConfig']['AutoLockManagers']).lower()}",
        f"  Root Rotation In Progress: {str(cluster['RootRotationInProgress']).lower()}",
    ]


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
