"""Normalize the outcomes of docker command lines, so that they can be compared.

Empty fields and Docker's default values are omitted: the engine adds some of them, and the client
others. The order of some lists is random, because the client keeps them in Go maps.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

ZERO_COUNTS = ("Replicas", "MaxConcurrent", "TotalCompletions", "StopGracePeriod", "Delay")
"""Fields in which 0 isn't the same as nothing. (Of an update's delay it is.)"""
EMPTY_COUNTS = (
    *("Replicated", "Global", "ReplicatedJob", "GlobalJob"),
    *("RestartPolicy", "UpdateConfig", "RollbackConfig"),
)
ANY_ORDER = ("Env", "Ports", "Secrets", "Configs", "Networks", "GenericResources")
USUAL = {
    "Isolation": "default",
    "Runtime": "container",
    "Protocol": "tcp",
    "PublishMode": "ingress",
    "Mode": "vip",
    "Condition": "any",
    "FailureAction": "pause",
    "Order": "stop-first",
    "Driver": "default",
}
_HINTS = re.compile(r"^(See 'docker |Usage:|Run 'docker ).*", re.MULTILINE | re.DOTALL)


def comparable(outcome: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return an outcome without usage hints, and with its objects as described above."""
    texts = {
        name: _HINTS.sub("", re.sub(r"[ \t]+$", "", outcome.get(name) or "", flags=re.M)).strip()
        for name in ("stdout", "stderr")
    }
    return {"failed": bool(outcome.get("exit")), **texts, "objects": _told(outcome.get("objects"))}


def _told(value: Any, key: str = "") -> Any:
    if isinstance(value, dict):
        found = {name: _told(one, name) for name, one in value.items()}
        in_policy = key in ("UpdateConfig", "RollbackConfig")
        return {name: one for name, one in found.items() if _says(name, one, in_policy=in_policy)}
    if isinstance(value, list):
        items = [_told(one) for one in value]
        return sorted(items, key=json.dumps) if key in ANY_ORDER else items
    return value


def _says(name: str, value: Any, *, in_policy: bool) -> bool:
    if value is None or USUAL.get(name) == value:
        return False
    if value == 0 and not isinstance(value, bool):
        return name in ZERO_COUNTS and not in_policy
    return bool(value) or name in EMPTY_COUNTS
