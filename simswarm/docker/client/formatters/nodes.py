"""`docker node ls` and `docker node inspect --pretty`.

Source: docker/cli cli/command/node/formatter.go.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.docker.client.formatters.table import Columns, format_list
from simswarm.docker.flags import ListFormat
from simswarm.docker.units import (
    natural_sort_key,
    optional,
    pretty_time,
    size,
    titled,
)

Json = Mapping[str, Any]

NODES = Columns(
    "_ID Hostname Status Availability ManagerStatus EngineVersion",
    "ID TLSStatus Self",
    {"TLSStatus": "TLS STATUS", "Self": ""},
    type="*node.nodeContext",
)


def node_list(nodes: Sequence[Json], own: str, list_format: ListFormat, *, root: str = "") -> str:
    """Print nodes in natural order of their host names.

    Args:
        nodes: The nodes.
        own: The id of the node that was asked.
        list_format: The format.
        root: The swarm's root certificate.
    """
    ordered = sorted(
        nodes, key=lambda one: natural_sort_key(one["Description"].get("Hostname", ""))
    )
    rows = [_row(one, own, root) for one in ordered]
    return format_list(NODES, rows, list_format)


def _row(node: Json, own: str, root: str) -> Json:
    manager, mine = node.get("ManagerStatus"), node["ID"] == own
    told = node["Description"]
    standing = ""
    if manager is not None:
        standing = "Leader" if manager.get("Leader") else manager["Reachability"].capitalize()
    trust = told.get("TLSInfo", {}).get("TrustRoot", "")
    return {
        "ID": node["ID"],
        "_ID": f"{node['ID']} {'*' if mine else ' '}",
        "Self": mine,
        "Hostname": told.get("Hostname", ""),
        "Status": node["Status"]["State"].capitalize(),
        "Availability": node["Spec"]["Availability"].capitalize(),
        "ManagerStatus": standing,
        "EngineVersion": told.get("Engine", {}).get("EngineVersion", ""),
        "TLSStatus": _tls_status(trust, root),
    }


def _tls_status(trust: str, root: str) -> str:
    if not trust or not root:
        return "Unknown"
    return "Ready" if trust == root else "Needs Rotation"


def described(node: Json) -> str:
    """Describe a node for `inspect --pretty`."""
    told, spec, status = node["Description"], node["Spec"], node["Status"]
    labels = sorted(spec.get("Labels", {}).items())
    message, manager = status.get("Message", ""), node.get("ManagerStatus")
    platform, resources = told.get("Platform", {}), told.get("Resources", {})
    lines = [
        f"ID:\t\t\t{node['ID']}",
        *optional("Name:\t\t\t{}", spec.get("Name")),
        *titled("Labels:", (f" - {key}={value}" for key, value in labels)),
        f"Hostname:              \t{told.get('Hostname', '')}",
        f"Joined at:             \t{pretty_time(node['CreatedAt'])}",
        "Status:",
        f" State:\t\t\t{status['State'].capitalize()}",
        *optional(" Message:              \t{}", message[:1].upper() + message[1:]),
        f" Availability:         \t{spec['Availability'].capitalize()}",
        *optional(" Address:\t\t{}", status.get("Addr")),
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
        f" Memory:\t\t{size(resources.get('MemoryBytes', 0))}",
        *_engine(told.get("Engine", {})),
        *_trust(told.get("TLSInfo")),
    ]
    return "\n".join(lines)


def _engine(engine: Json) -> list[str]:
    plugins: dict[str, list[str]] = {}
    for one in engine.get("Plugins") or ():
        plugins.setdefault(one["Type"], []).append(one["Name"])
    shown = (f" {kind}:\t\t{', '.join(names)}" for kind, names in sorted(plugins.items()))
    labels = sorted(engine.get("Labels", {}).items())
    return [
        *titled("Plugins:", shown),
        f"Engine Version:\t\t{engine.get('EngineVersion', '')}",
        *titled("Engine Labels:", (f" - {key}={value}" for key, value in labels)),
    ]


def _trust(trust: Json | None) -> list[str]:
    if not trust or not trust.get("TrustRoot"):
        return []
    return [
        "TLS Info:",
        " TrustRoot:",
        trust["TrustRoot"],
        f" Issuer Subject:\t{trust.get('CertIssuerSubject', '')}",
        f" Issuer Public Key:\t{trust.get('CertIssuerPublicKey', '')}",
    ]
