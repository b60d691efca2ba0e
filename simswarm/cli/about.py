"""`simswarm doctor` and `simswarm --version`: about the program itself."""

from __future__ import annotations

import os
import platform
import shutil
import sys
from typing import Any

from simswarm import __version__
from simswarm.cli.exits import guarded
from simswarm.cli.state import put, put_json, state


def print_version() -> None:
    """Print the version and the engine number."""
    from simswarm.swarm.base.edition import ENGINE

    put(f"simswarm {__version__} (engine {ENGINE})")


@guarded
def doctor() -> None:
    """Say what is installed and what would work here."""
    report = _report()
    if state.format != "text":
        put_json(report)
        return
    for part, facts in report.items():
        if isinstance(facts, dict):
            put(part)
            for name, value in facts.items():
                put(f"  {name:<28} {value}")
        else:
            put(f"{part:<30} {facts}")


def _report() -> dict[str, Any]:
    from simswarm.extras import EXTRAS, install_command
    from simswarm.scenario.shipped import shipped_scenarios
    from simswarm.swarm.base.edition import ENGINE

    return {
        "simswarm": __version__,
        "engine": ENGINE,
        "python": f"{platform.python_version()} ({sys.executable})",
        "platform": platform.platform(),
        "cpus": os.cpu_count(),
        "scenarios shipped": len(shipped_scenarios()),
        "needed": {name: _version(name) for name in _NEEDED},
        "for some commands": {
            package: _version(package, f"missing, extra [{extra}]: {install_command(extra)}")
            for package, extra in EXTRAS.items()
        },
        "docker engine": _docker(),
    }


_NEEDED = (
    *("simpy", "msgspec", "pydantic", "pyyaml", "typer", "rich"),
    *("common-expression-language", "cryptography", "networkx", "numpy", "matplotlib"),
)


def _version(package: str, otherwise: str = "missing") -> str:
    from importlib import metadata

    try:
        return metadata.version(package)
    except metadata.PackageNotFoundError:
        return otherwise


def _docker() -> str:
    socket = os.environ.get("DOCKER_HOST", "unix:///var/run/docker.sock").removeprefix("unix://")
    if socket.startswith("/") and not os.path.exists(socket):
        return "none: live runs need one"
    client = shutil.which("docker")
    return f"at {socket}" + (f", client {client}" if client else "")
