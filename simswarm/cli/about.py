"""`simswarm doctor`: information about the installation."""

from __future__ import annotations

import os
import platform
import shutil
import sys
from typing import Any

from simswarm import __version__
from simswarm.cli.exits import handle_errors
from simswarm.cli.state import print_json, put, state


@handle_errors
def doctor() -> None:
    """Show the installed versions, optional packages and Docker engine.

    Example:
        simswarm doctor
    """
    report = _describe_installation()
    if state.format != "text":
        print_json(report)
        return
    for part, facts in report.items():
        if isinstance(facts, dict):
            put(part)
            for name, value in facts.items():
                put(f"  {name:<28} {value}")
        else:
            put(f"{part:<30} {facts}")


def _describe_installation() -> dict[str, Any]:
    from simswarm.extras import EXTRAS, install_command
    from simswarm.scenario.shipped import list_shipped_scenarios
    from simswarm.swarm.base.model_version import MODEL_VERSION

    return {
        "simswarm": __version__,
        "model_version": MODEL_VERSION,
        "python": f"{platform.python_version()} ({sys.executable})",
        "platform": platform.platform(),
        "cpus": os.cpu_count(),
        "scenarios shipped": len(list_shipped_scenarios()),
        "needed": {name: _get_package_version(name) for name in _REQUIRED_PACKAGES},
        "for some commands": {
            package: _get_package_version(
                package, f"missing, extra [{extra}]: {install_command(extra)}"
            )
            for package, extra in EXTRAS.items()
        },
        "docker engine": _describe_docker_engine(),
    }


_REQUIRED_PACKAGES = (
    "simpy", "msgspec", "pydantic", "pyyaml", "typer", "rich",
    "common-expression-language", "cryptography", "networkx", "numpy", "matplotlib",
)  # fmt: skip


def _get_package_version(package: str, default: str = "missing") -> str:
    from importlib import metadata

    try:
        return metadata.version(package)
    except metadata.PackageNotFoundError:
        return default


def _describe_docker_engine() -> str:
    socket = os.environ.get("DOCKER_HOST", "unix:///var/run/docker.sock").removeprefix("unix://")
    if socket.startswith("/") and not os.path.exists(socket):
        origin = f" at {socket} (DOCKER_HOST)" if "DOCKER_HOST" in os.environ else ""
        return f"not found{origin}; required for live runs"
    client = shutil.which("docker")
    return f"at {socket}" + (f", client {client}" if client else "")
