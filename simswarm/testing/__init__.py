"""Tests of swarms: a pytest plugin, hypothesis strategies, and a state machine.

    from simswarm.testing import scenarios, simulate, faults, SwarmMachine

Names are loaded when they are first used, because they need hypothesis or the extra `serve`.

Reading order: `plugin` (the fixtures), `recorded` (a swarm that a test controls, saved as a
scenario), `failures` (the report of a failed test), `drawn_faults`, `strategies` and `machine`
(hypothesis). `docker_swarm` is a swarm behind the Engine API.
"""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from simswarm.serve.api_faults import ToolRequest
    from simswarm.testing.docker_swarm import DockerSwarm, SteeringFailed
    from simswarm.testing.drawn_faults import faults
    from simswarm.testing.machine import SwarmMachine
    from simswarm.testing.profile import SETTINGS
    from simswarm.testing.recorded import RecordedCluster
    from simswarm.testing.strategies import scenarios, simulate

__all__ = [
    "SETTINGS",
    "DockerSwarm",
    "RecordedCluster",
    "SteeringFailed",
    "SwarmMachine",
    "ToolRequest",
    "faults",
    "scenarios",
    "simulate",
]

_HOMES = {
    "SETTINGS": "simswarm.testing.profile",
    "DockerSwarm": "simswarm.testing.docker_swarm",
    "SteeringFailed": "simswarm.testing.docker_swarm",
    "ToolRequest": "simswarm.serve.api_faults",
    "RecordedCluster": "simswarm.testing.recorded",
    "SwarmMachine": "simswarm.testing.machine",
    "faults": "simswarm.testing.drawn_faults",
    "scenarios": "simswarm.testing.strategies",
    "simulate": "simswarm.testing.strategies",
}


def __getattr__(name: str) -> Any:
    """Load a public name when it is first used."""
    home = _HOMES.get(name)
    if home is None:
        raise AttributeError(f"module 'simswarm.testing' has no attribute {name!r}")
    from importlib import import_module

    from simswarm.extras import needed_by

    with needed_by("simswarm.testing"):
        if name in ("SwarmMachine", "faults", "scenarios", "simulate"):
            import_module(_HOMES["SETTINGS"])  # registers the hypothesis profile
        return getattr(import_module(home), name)


def __dir__() -> list[str]:
    return sorted([*globals(), *__all__])
