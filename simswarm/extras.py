"""Explains how to install an optional dependency (an extra) when its import fails.

simswarm is not published on a package index, where its name could resolve to a stranger's package.
The suggested command therefore lists the extra's own requirements, and never simswarm itself.
"""

from __future__ import annotations

import re
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path

from simswarm.quoting import format_command
from simswarm.swarm.base.errors import FailedPrecondition

EXTRAS = {
    "hypothesis": "test",
    "pytest": "test",
    "greenlet": "lab",
    "docker": "live",
    "dnslib": "live",
    "requests": "live",
    "urllib3": "live",
    "dask": "cluster",
    "distributed": "cluster",
    "starlette": "serve",
    "uvicorn": "serve",
    "bashkit": "play",
}
"""The extra that installs each optional package. `pyproject.toml` has the versions."""


class MissingExtra(FailedPrecondition, ImportError):
    """A package of an extra is not installed."""


class UnsupportedPlatform(FailedPrecondition, ImportError):
    """A module doesn't work on this operating system, even with its extra."""


@contextmanager
def needed_by(feature: str) -> Iterator[None]:
    """Name the extra to install if an optional package can't be imported in this block.

    Args:
        feature: The command, option or module that needs the package.

    Raises:
        MissingExtra: a package of an extra is missing.
    """
    try:
        yield
    except ModuleNotFoundError as error:
        package = (error.name or "").partition(".")[0]
        if package not in EXTRAS:
            raise
        extra = EXTRAS[package]
        raise MissingExtra(
            f"{feature} needs the extra [{extra}], but {package} is not installed. "
            f"Install the extra with: {install_command(extra)}"
        ) from None


def is_installed(package: str) -> bool:
    """Return True if a top-level package can be found, without importing it."""
    try:
        return find_spec(package) is not None
    except ModuleNotFoundError:  # An import hook blocks the package.
        return False


def install_command(extra: str) -> str:
    """Return a shell command that adds an extra to the environment in which simswarm runs."""
    if find_spec("pip") is not None:
        installer = [sys.executable, "-m", "pip", "install"]
    elif shutil.which("uv") or _is_uv_environment():
        installer = ["uv", "pip", "install", "--python", sys.executable]
    else:
        installer = ["pip", "--python", sys.executable, "install"]
    return format_command(*installer, *_list_requirements(extra))


def _is_uv_environment() -> bool:
    """Return True if `uv venv` or `uv tool install` created the environment. Neither adds pip."""
    configuration = Path(sys.prefix, "pyvenv.cfg")
    return configuration.is_file() and b"\nuv = " in configuration.read_bytes()


def _list_requirements(extra: str) -> list[str]:
    """Return the arguments of `pip install` for an extra."""
    from importlib import metadata  # slow to import, and every command imports this module

    try:
        # The build has already replaced references to other extras by their requirements.
        declared = metadata.requires("simswarm") or []
    except metadata.PackageNotFoundError:
        checkout = Path(__file__).resolve().parents[1]
        return ["--editable", f"{checkout}[{extra}]"]
    marker = re.compile(rf"""extra == ['"]{extra}['"]""")
    return [line.partition(";")[0].strip() for line in declared if marker.search(line)]
