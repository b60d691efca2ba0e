"""Formats the output of `docker node ls` and `docker node inspect --pretty`.

Source: docker/cli cli/command/node/formatter.go.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.docker.client.formatters.table import Columns, format_list
from simswarm.docker.flags import ListFormat
from simswarm.docker.units import (
    add_title_line,
    format_label_lines,
    format_optional_line,
    format_pretty_time,
    format_size,
    natural_sort_key,
)
from simswarm.swarm.base.json_types import JsonMapping

NODES = Columns(
    "_ID Hostname Status Availability ManagerStatus EngineVersion",
    "ID TLSStatus Self",
    {"TLSStatus": "TLS STATUS", "Self": ""},
    type="*node.nodeContext",
)


def format_node_list(
    nodes: Sequence[JsonMapping], own_id: str, list_format: ListFormat, *, root: str = ""
) -> str:
    """Format the output of `node ls`, in natural sort order by hostname.

    Args:
        nodes: The nodes, as API JSON.
        own_id: The ID of the node that the client is connected to, which is marked with `*`.
        list_format: The output format.
        root: The swarm's root CA certificate, used to compute each node's TLS status.
    """
    ordered = sorted(
        nodes, key=lambda node: natural_sort_key(node["Description"].get("Hostname", ""))
    )
    rows = [_build_node_row(node, own_id, root) for node in ordered]
    return format_list(NODES, rows, list_format)


def _build_node_row(node: JsonMapping, own_id: str, root: str) -> JsonMapping:
    manager = node.get("ManagerStatus")
    is_self = node["ID"] == own_id
    description = node["Description"]
    manager_status = ""
    if manager is not None:
        manager_status = "Leader" if manager.get("Leader") else manager["Reachability"].capitalize()
    trust = description.get("TLSInfo", {}).get("TrustRoot", "")
    return {
        "ID": node["ID"],
        "_ID": f"{node['ID']} {'*' if is_self else ' '}",
        "Self": is_self,
        "Hostname": description.get("Hostname", ""),
        "Status": node["Status"]["State"].capitalize(),
        "Availability": node["Spec"]["Availability"].capitalize(),
        "ManagerStatus": manager_status,
        "EngineVersion": description.get("Engine", {}).get("EngineVersion", ""),
        "TLSStatus": _format_tls_status(trust, root),
    }


def _format_tls_status(trust: str, root: str) -> str:
    if not trust or not root:
        return "Unknown"
    return "Ready" if trust == root else "Needs Rotation"


def describe_node(node: JsonMapping) -> str:
    """Format a node for `inspect --pretty`."""
    description = node["Description"]
    spec = node["Spec"]
    status = node["Status"]
    message = status.get("Message", "")
    manager = node.get("ManagerStatus")
    platform = description.get("Platform", {})
    resources = description.get("Resources", {})
    lines = [
        f"ID:\t\t\t{node['ID']}",
        *format_optional_line("Name:\t\t\t{}", spec.get("Name")),
        *format_label_lines("Labels:", spec.get("Labels", {})),
        f"Hostname:              \t{description.get('Hostname', '')}",
        f"Joined at:             \t{format_pretty_time(node['CreatedAt'])}",
        "Status:",
        f" State:\t\t\t{status['State'].capitalize()}",
        *format_optional_line(" Message:              \t{}", message[:1].upper() + message[1:]),
        f" Availability:         \t{spec['Availability'].capitalize()}",
        *format_optional_line(" Address:\t\t{}", status.get("Addr")),
    ]
    if manager is not None:
        lines += [
            "Manager Status:",
            f" Address:\t\t{manager['Addr']}",
            f" Raft Status:\t\t{manager['Reachability'].capitalize()}",
            f" Leader:\t\t{'Yes' if manager.get('Leader') else 'No'}",
        ]
    lines += [
        "Platform:",
        f" Operating System:\t{platform.get('OS', '')}",
        f" Architecture:\t\t{platform.get('Architecture', '')}",
        "Resources:",
        f" CPUs:\t\t\t{resources.get('NanoCPUs', 0) // 1_000_000_000}",
        f" Memory:\t\t{format_size(resources.get('MemoryBytes', 0))}",
        *_format_engine_details(description.get("Engine", {})),
        *_format_tls_info(description.get("TLSInfo")),
    ]
    return "\n".join(lines)


def _format_engine_details(engine: JsonMapping) -> list[str]:
    plugins: dict[str, list[str]] = {}
    for plugin in engine.get("Plugins") or ():
        plugins.setdefault(plugin["Type"], []).append(plugin["Name"])
    plugin_lines = (f" {kind}:\t\t{', '.join(names)}" for kind, names in sorted(plugins.items()))
    return [
        *add_title_line("Plugins:", plugin_lines),
        f"Engine Version:\t\t{engine.get('EngineVersion', '')}",
        *format_label_lines("Engine Labels:", engine.get("Labels", {})),
    ]


def _format_tls_info(trust: JsonMapping | None) -> list[str]:
    if not trust or not trust.get("TrustRoot"):
        return []
    return [
        "TLS Info:",
        " TrustRoot:",
        trust["TrustRoot"],
        f" Issuer Subject:\t{trust.get('CertIssuerSubject', '')}",
        f" Issuer Public Key:\t{trust.get('CertIssuerPublicKey', '')}",
    ]
