"""simswarm: a deterministic simulator of Docker Swarm mode on its real control-plane logic.

    import simswarm

    report = simswarm.audit("stack.yml")
    run = simswarm.run("scenarios/teaching/01-leader-crash.yaml", seed=7)
    table = simswarm.sweep("leader-crash", seeds=20, grid={"cluster.managers": [3, 5]})
    swarm = simswarm.Cluster(managers=3, workers=2, seed=1)

Names are loaded when they are used, so that importing the package is quick. `simswarm.raft`,
`simswarm.gossip` and `simswarm.store` are usable alone. ARCHITECTURE.md has the map of packages.
"""

# Import nothing here: under `python -m simswarm`, the current directory is still on the path.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from simswarm.analysis.audit.auditor import audit
    from simswarm.analysis.sweep.api import sweep
    from simswarm.analysis.sweep.table import Table
    from simswarm.api import run
    from simswarm.runner.cluster import Cluster, CommandFailed
    from simswarm.runner.results.run import Run
    from simswarm.scenario.loading.load import load_scenario
    from simswarm.scenario.model import Scenario

__version__ = "0.1.0"
__all__ = [
    "Cluster",
    "CommandFailed",
    "Run",
    "Scenario",
    "Table",
    "__version__",
    "audit",
    "load_scenario",
    "run",
    "sweep",
]

_PACKAGES = ("gossip", "lab", "raft", "store", "testing")
_HOMES = {
    "Cluster": "simswarm.runner.cluster",
    "CommandFailed": "simswarm.runner.cluster",
    "Run": "simswarm.runner.results.run",
    "Scenario": "simswarm.scenario.model",
    "Table": "simswarm.analysis.sweep.table",
    "audit": "simswarm.analysis.audit.auditor",
    "load_scenario": "simswarm.scenario.loading.load",
    "run": "simswarm.api",
    "sweep": "simswarm.analysis.sweep.api",
}


def __getattr__(name: str) -> "Any":
    """Load a public name when it is first used."""
    from importlib import import_module

    if name in _PACKAGES:
        return import_module(f"simswarm.{name}")
    home = _HOMES.get(name)
    if home is None:
        raise AttributeError(f"module 'simswarm' has no attribute {name!r}")
    value = getattr(import_module(home), name)
    globals()[name] = value
    return value


def __dir__() -> list[str]:
    from importlib.util import find_spec

    # `help` loads every name, so packages whose extra is missing are left out
    missing = () if find_spec("hypothesis") and find_spec("pytest") else ("testing",)
    return sorted({*__all__, *_PACKAGES}.difference(missing))
