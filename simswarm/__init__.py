"""A deterministic Docker Swarm mode simulator with a working reimplementation of its control plane.

    import simswarm

    report = simswarm.audit("stack.yml")
    run = simswarm.run("leader-crash", seed=7)
    table = simswarm.sweep("leader-crash", seeds=20, grid={"cluster.managers": [3, 5]})
    swarm = simswarm.Cluster(managers=3, workers=2, seed=1)

Public names are imported lazily, so that importing the package is fast. The exported exceptions
derive from `SimswarmError`. `simswarm.raft`, `simswarm.gossip` and `simswarm.store` can be used
without the simulator. ARCHITECTURE.md describes the packages.
"""

# Import nothing here: under `python -m simswarm`, the current directory is still on the path.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from simswarm import gossip as gossip
    from simswarm import lab as lab
    from simswarm import raft as raft
    from simswarm import store as store
    from simswarm import testing as testing
    from simswarm.api import run
    from simswarm.audits.api import audit
    from simswarm.docker.flags import UsageError
    from simswarm.files.problems import ScenarioErrors
    from simswarm.runner.bootstrap import FormationFailed
    from simswarm.runner.cluster import Cluster, CommandFailed
    from simswarm.runner.interactive import NotConverged
    from simswarm.runner.results.bundle import BundleError
    from simswarm.runner.results.run import Run
    from simswarm.scenario.loading.load import load_scenario
    from simswarm.scenario.model import Scenario
    from simswarm.swarm.base.errors import (
        FailedPrecondition,
        InvalidSpec,
        NotFound,
        ScenarioError,
        SimswarmError,
        StrategyError,
        Unsupported,
    )
    from simswarm.swarm.model.strategies import EligibleNode, PendingTask
    from simswarm.sweeps.api import sweep
    from simswarm.sweeps.table import Table

__version__ = "0.6.0"
__all__ = [
    "BundleError",
    "Cluster",
    "CommandFailed",
    "EligibleNode",
    "FailedPrecondition",
    "FormationFailed",
    "InvalidSpec",
    "NotConverged",
    "NotFound",
    "PendingTask",
    "Run",
    "Scenario",
    "ScenarioError",
    "ScenarioErrors",
    "SimswarmError",
    "StrategyError",
    "Table",
    "Unsupported",
    "UsageError",
    "__version__",
    "audit",
    "load_scenario",
    "run",
    "sweep",
]

_PACKAGES = ("gossip", "lab", "raft", "store", "testing")
_LAZY_MODULES = {
    "BundleError": "simswarm.runner.results.bundle",
    "Cluster": "simswarm.runner.cluster",
    "CommandFailed": "simswarm.runner.cluster",
    "EligibleNode": "simswarm.swarm.model.strategies",
    "FailedPrecondition": "simswarm.swarm.base.errors",
    "FormationFailed": "simswarm.runner.bootstrap",
    "InvalidSpec": "simswarm.swarm.base.errors",
    "NotConverged": "simswarm.runner.interactive",
    "NotFound": "simswarm.swarm.base.errors",
    "PendingTask": "simswarm.swarm.model.strategies",
    "Run": "simswarm.runner.results.run",
    "Scenario": "simswarm.scenario.model",
    "ScenarioError": "simswarm.swarm.base.errors",
    "ScenarioErrors": "simswarm.files.problems",
    "SimswarmError": "simswarm.swarm.base.errors",
    "StrategyError": "simswarm.swarm.base.errors",
    "Table": "simswarm.sweeps.table",
    "Unsupported": "simswarm.swarm.base.errors",
    "UsageError": "simswarm.docker.flags",
    "audit": "simswarm.audits.api",
    "load_scenario": "simswarm.scenario.loading.load",
    "run": "simswarm.api",
    "sweep": "simswarm.sweeps.api",
}


def _load_public_name(name: str) -> "Any":
    """Load a public name when it is first used."""
    from importlib import import_module

    if name in _PACKAGES:
        return import_module(f"simswarm.{name}")
    module_name = _LAZY_MODULES.get(name)
    if module_name is None:
        raise AttributeError(f"module 'simswarm' has no attribute {name!r}")
    value = getattr(import_module(module_name), name)
    globals()[name] = value
    return value


if not TYPE_CHECKING:  # A type checker would accept every misspelt name.
    __getattr__ = _load_public_name


def __dir__() -> list[str]:
    from importlib.util import find_spec

    # `help` loads every name, so packages whose extra is missing are left out
    missing = () if find_spec("hypothesis") and find_spec("pytest") else ("testing",)
    return sorted({*__all__, *_PACKAGES}.difference(missing))
