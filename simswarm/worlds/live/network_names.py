"""Rename the network `default` of a stack without a name: Docker's engine reserves that name."""

from __future__ import annotations

from typing import Any

_RESERVED = "default"
_SUBSTITUTE = "simswarm_default"


def name_in_engine(name: str) -> str:
    """Return the name under which an engine has a network of a scenario."""
    return _SUBSTITUTE if name == _RESERVED else name


def name_in_scenario(name: str) -> str:
    """Return the scenario's name for a network of an engine."""
    return _RESERVED if name == _SUBSTITUTE else name


def with_scenario_name(network: dict[str, Any]) -> dict[str, Any]:
    """Return an engine's description of a network, with the scenario's name for it."""
    return {**network, "Name": name_in_scenario(network["Name"])}
