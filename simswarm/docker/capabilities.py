"""Linux capabilities of containers, as docker writes and combines them."""

from __future__ import annotations

from collections.abc import Iterable

ALL, RESET = "ALL", "RESET"


def capabilities(names: Iterable[str]) -> dict[str, None]:
    """Write capabilities as the engine does, each once: `CAP_NET_ADMIN`."""
    found: dict[str, None] = {}
    for name in names:
        upper = name.strip().upper()
        is_special = upper in (ALL, RESET) or upper.startswith("CAP_")
        found[upper if is_special else f"CAP_{upper}"] = None
    return found


def in_effect(names: Iterable[str]) -> tuple[str, ...]:
    """Sort capabilities; `ALL` takes the place of all others."""
    return (ALL,) if ALL in names else tuple(sorted(names))


def initial_capabilities(
    add: Iterable[str], drop: Iterable[str]
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return a new service's capabilities to add and to drop; one in both lists is added."""
    added, dropped = in_effect(capabilities(add)), in_effect(capabilities(drop))
    return (
        tuple(one for one in added if one != RESET),
        tuple(one for one in dropped if one != RESET and one not in added),
    )
