"""Map the network name `default`, which the Docker engine reserves, to a substitute and back."""

from __future__ import annotations

from typing import Any

_RESERVED = "default"
_SUBSTITUTE = "simswarm_default"


def to_engine_name(name: str) -> str:
    """Translate a scenario's network name to the name used in the Docker engine."""
    return _SUBSTITUTE if name == _RESERVED else name


def to_scenario_name(name: str) -> str:
    """Translate a Docker engine's network name to the name used in the scenario."""
    return _RESERVED if name == _SUBSTITUTE else name


def with_scenario_name(network: dict[str, Any]) -> dict[str, Any]:
    """Return an engine's description of a network, with the scenario's name for it."""
    return {**network, "Name": to_scenario_name(network["Name"])}
