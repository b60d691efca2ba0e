"""Removes the references to services from scenario data, whether by name or by alias."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from simswarm.scenario.programs.services import KnownService, Services
from simswarm.swarm.base.json_types import JsonObject


def remove_service_references(
    data: JsonObject, removed: Collection[str], services: Services
) -> JsonObject:
    """Remove services from a scenario's `copy`, `one_shot`, `applications` and `traffic`.

    Args:
        data: The scenario data.
        removed: The full names of the services to remove.
        services: The index that resolves the names in `data`. It includes all remaining services.
    """
    if "copy" in data:
        known = data["copy"]["services"].items()
        data = data | {
            "copy": {"services": {key: service for key, service in known if key not in removed}}
        }
    if "one_shot" in data:
        data = data | {"one_shot": [name for name in data["one_shot"] if name not in removed]}
    return data | {
        "applications": {
            name: _prune_application(keys, services.by_name[name], removed, services)
            for name, keys in data.get("applications", {}).items()
            if name not in removed
        },
        "traffic": [
            flow for flow in data.get("traffic", ()) if not _needs_removed(flow, removed, services)
        ],
    }


def _prune_application(
    keys: JsonObject, caller: KnownService, removed: Collection[str], services: Services
) -> JsonObject:
    def remains(host: str) -> bool:
        meant = services.find_meant_by_caller(host, caller)
        return any(service.name not in removed for service in meant)

    keys = dict(keys)
    if "calls" in keys:
        calls = []
        for call in keys["calls"]:
            if alternatives := list(filter(remains, call.get("any_of") or ())):
                calls.append(call | {"any_of": alternatives})
            elif call.get("to") and remains(call["to"]):
                calls.append(call)
        keys["calls"] = calls
    if "needs" in keys:
        keys["needs"] = {host: effect for host, effect in keys["needs"].items() if remains(host)}
    if isinstance(state := keys.get("state"), Mapping):
        members = [
            service.name
            for member in state["quorum"]
            for service in services.find_preferring_exact_name(member)
            if service.name not in removed
        ]
        keys["state"] = {"quorum": members or [caller.name]}
    return keys


def _needs_removed(flow: JsonObject, removed: Collection[str], services: Services) -> bool:
    """Return True if the target, the proxy or the sender of a flow is removed."""
    for name in filter(None, map(flow.get, ("to", "through", "from"))):
        # A node or a label selector matches no service.
        meant = [service.name for service in services.find_preferring_exact_name(name)]
        if name in removed or (meant and all(service in removed for service in meant)):
            return True
    return False
