"""Tests of swarms: a pytest plugin, hypothesis strategies, and a state machine.

    from simswarm.testing import scenarios, simulate, faults, SwarmMachine

Names are loaded when they are first used, because they need hypothesis or the extra `serve`.
"""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from simswarm.experiments.testing.docker_swarm import DockerSwarm, SteeringFailed
    from simswarm.experiments.testing.drawn_faults import faults
    from simswarm.experiments.testing.machine import SwarmMachine
    from simswarm.experiments.testing.profile import SETTINGS
    from simswarm.experiments.testing.recorded import RecordedCluster
    from simswarm.experiments.testing.strategies import scenarios, simulate
    from simswarm.runner.serve.api_faults import ToolRequest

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
    "SETTINGS": "simswarm.experiments.testing.profile",
    "DockerSwarm": "simswarm.experiments.testing.docker_swarm",
    "SteeringFailed": "simswarm.experiments.testing.docker_swarm",
    "ToolRequest": "simswarm.runner.serve.api_faults",
    "RecordedCluster": "simswarm.experiments.testing.recorded",
    "SwarmMachine": "simswarm.experiments.testing.machine",
    "faults": "simswarm.experiments.testing.drawn_faults",
    "scenarios": "simswarm.experiments.testing.strategies",
    "simulate": "simswarm.experiments.testing.strategies",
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
