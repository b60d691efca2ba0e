"""Compares the output of docker's client, and the changes that it requested, with ours.

Empty fields and the API's defaults are ignored, except where 0 or an empty object is a setting.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from simswarm.swarm.base.json_types import JsonMapping

NUMBERS = ("Replicas", "StopGracePeriod", "MaxConcurrent", "TotalCompletions")
"""0 is a setting."""
OBJECTS = (
    *("Replicated", "Global", "ReplicatedJob", "GlobalJob"),
    *("RestartPolicy", "UpdateConfig", "RollbackConfig"),
)
"""An empty object is a setting."""
DEFAULTS = {
    **{("", key): one for key, one in (("Isolation", "default"), ("Runtime", "container"))},
    ("", "Scope"): "swarm",
    ("IPAM", "Driver"): "default",
    ("EndpointSpec", "Mode"): "vip",
    ("Ports", "Protocol"): "tcp",
    ("Ports", "PublishMode"): "ingress",
    ("RestartPolicy", "Condition"): "any",
    **{(part, "FailureAction"): "pause" for part in ("UpdateConfig", "RollbackConfig")},
    **{(part, "Order"): "stop-first" for part in ("UpdateConfig", "RollbackConfig")},
}
HINTS = ("See 'docker ", "Usage:", "Run 'docker ")
"""Lines with which the client's hints on usage begin."""


def plain(value: Any, key: str = "", inside: str = "") -> Any:
    """Return a JSON value without what says nothing."""
    if isinstance(value, dict):
        below = {name: plain(one, name, key) for name, one in value.items()}
        return {name: one for name, one in below.items() if not _is_empty(name, one, key)}
    return [plain(one, key, inside) for one in value] if isinstance(value, list) else value


def _is_empty(key: str, value: Any, inside: str) -> bool:
    if value is None or value in (DEFAULTS.get(("", key)), DEFAULTS.get((inside, key))):
        return True
    is_setting = key in (*NUMBERS, *OBJECTS) or (inside, key) == ("RestartPolicy", "Delay")
    return not value and not is_setting


def text(value: str | None) -> list[str]:
    """Return the lines of a text up to the client's hints on usage."""
    lines = [line.rstrip() for line in (value or "").split("\n")]
    end = next((at for at, line in enumerate(lines) if line.startswith(HINTS)), len(lines))
    return "\n".join(lines[:end]).strip("\n").split("\n")


def stack_differences(real: JsonMapping, ours: JsonMapping) -> Iterator[tuple[str, Any, Any]]:
    """Yield the parts of an outcome of `docker stack deploy` that differ, with both values.

    The order in which docker creates things is chance.
    """
    if bool(real.get("exit")) != bool(ours.get("exit")):
        yield "exit", real.get("stderr"), ours.get("stderr")
        return
    for part, one, other in (
        ("stdout", sorted(text(real.get("stdout"))), sorted(text(ours.get("stdout")))),
        ("stderr", text(real.get("stderr")), text(ours.get("stderr"))),
        ("objects", plain(real.get("objects") or {}), plain(ours.get("objects") or {})),
    ):
        if one != other:
            yield part, one, other
