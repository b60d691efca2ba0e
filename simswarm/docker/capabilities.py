"""Normalizes and combines the Linux capabilities of containers, as the Docker CLI does."""

from __future__ import annotations

from collections.abc import Iterable

ALL = "ALL"
RESET = "RESET"


def normalize_capabilities(names: Iterable[str]) -> dict[str, None]:
    """Normalize capability names to the form `CAP_NET_ADMIN`, and remove duplicates."""
    normalized: dict[str, None] = {}
    for name in names:
        upper = name.strip().upper()
        is_special = upper in (ALL, RESET) or upper.startswith("CAP_")
        normalized[upper if is_special else f"CAP_{upper}"] = None
    return normalized


def effective_capabilities(names: Iterable[str]) -> tuple[str, ...]:
    """Return the capabilities sorted, or only `ALL` if it is among them."""
    return (ALL,) if ALL in names else tuple(sorted(names))


def initial_capabilities(
    add: Iterable[str], drop: Iterable[str]
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the capabilities that a new service adds and drops. Adding takes precedence."""
    added = effective_capabilities(normalize_capabilities(add))
    dropped = effective_capabilities(normalize_capabilities(drop))
    return (
        tuple(name for name in added if name != RESET),
        tuple(name for name in dropped if name != RESET and name not in added),
    )
