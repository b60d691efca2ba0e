"""Tools for testing with simulated swarms: a pytest plugin, and property-based testing support.

    from simswarm.testing import raft_runs, scenarios, simulate, faults

Names are loaded when they are first used, because they need hypothesis or the extra `serve`.

Reading order: `hooks` (the fixtures), `cluster` (a swarm that a test controls), `failures` (the
report of a failed test), `drawn_faults`, `strategies`, `raft_examples` and `raft_failures`
(hypothesis). `docker_swarm` is a swarm behind the Engine API.
"""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from simswarm.serve.api_faults import ToolRequest as ToolRequest
    from simswarm.testing.docker_swarm import DockerSwarm as DockerSwarm
    from simswarm.testing.docker_swarm import SimulationControlError as SimulationControlError
    from simswarm.testing.drawn_faults import faults as faults
    from simswarm.testing.profile import SETTINGS as SETTINGS
    from simswarm.testing.raft_examples import raft_runs as raft_runs
    from simswarm.testing.strategies import scenarios as scenarios
    from simswarm.testing.strategies import simulate as simulate

_MODULES = {
    "SETTINGS": "simswarm.testing.profile",
    "DockerSwarm": "simswarm.testing.docker_swarm",
    "SimulationControlError": "simswarm.testing.docker_swarm",
    "ToolRequest": "simswarm.serve.api_faults",
    "faults": "simswarm.testing.drawn_faults",
    "raft_runs": "simswarm.testing.raft_examples",
    "scenarios": "simswarm.testing.strategies",
    "simulate": "simswarm.testing.strategies",
}


_HYPOTHESIS_NAMES = ("SETTINGS", "faults", "raft_runs", "scenarios", "simulate")
_SERVE_NAMES = ("DockerSwarm", "SimulationControlError")


def _list_importable_public_names() -> list[str]:
    """Return the public names whose extra is installed; `help` and `import *` load all of them."""
    from simswarm.extras import EXTRAS, is_installed

    names = set(_MODULES)
    if not is_installed("hypothesis"):
        names.difference_update(_HYPOTHESIS_NAMES)
    serve_packages = [package for package, extra in EXTRAS.items() if extra in ("serve", "live")]
    if not all(map(is_installed, serve_packages)):
        names.difference_update(_SERVE_NAMES)
    return sorted(names)


def __getattr__(name: str) -> Any:
    """Load a public name when it is first used."""
    if name == "__all__":  # computed on demand, because every pytest session imports this package
        return _list_importable_public_names()
    module = _MODULES.get(name)
    if module is None:
        raise AttributeError(f"module 'simswarm.testing' has no attribute {name!r}")
    from importlib import import_module

    from simswarm.extras import needed_by

    with needed_by(f"simswarm.testing.{name}"):
        if name in _HYPOTHESIS_NAMES:
            import_module(_MODULES["SETTINGS"])  # registers the hypothesis profile
        return getattr(import_module(module), name)


def __dir__() -> list[str]:
    return sorted([*globals(), "__all__", *_list_importable_public_names()])
