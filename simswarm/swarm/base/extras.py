"""Tells the user which pip extra to install when an optional package is missing.

with needed_by("--executor dask"):
    import distributed
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from simswarm.swarm.base.errors import FailedPrecondition

EXTRAS = {
    "hypothesis": "test",
    "pytest": "test",
    "greenlet": "lab",
    "docker": "live",
    "dnslib": "live",
    "distributed": "cluster",
    "pyarrow": "data",
    "starlette": "serve",
    "uvicorn": "serve",
}
"""Package → the extra that installs it. `pyproject.toml` has the versions."""


class MissingExtra(FailedPrecondition, ImportError):
    """A package of an extra is not installed."""


@contextmanager
def needed_by(user: str) -> Iterator[None]:
    """Name the extra to install if a package can't be imported.

    Args:
        user: The command or module that needs it.

    Raises:
        MissingExtra: a package of an extra is missing.
    """
    try:
        yield
    except ModuleNotFoundError as error:
        package = (error.name or "").partition(".")[0]
        if package not in EXTRAS:
            raise
        hint = f"pip install 'simswarm[{EXTRAS[package]}]'"
        raise MissingExtra(f"{user} needs {package}: {hint}") from None
