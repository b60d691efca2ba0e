"""Opens the run bundles that command lines name."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.exits import InvalidUsage
from simswarm.cli.latest import list_runs
from simswarm.cli.state import warn

if TYPE_CHECKING:
    from simswarm.runner.results.bundle import Bundle


BUNDLE = Annotated[str, typer.Argument(help="A run bundle; 'last': the newest.")]


def open_bundle(text: str) -> Bundle:
    """Open a bundle by its path, by its name in the default folder, or the newest one (`last`)."""
    from simswarm.runner.results.bundle import DEFAULT_FOLDER

    path = Path(text)
    if text == "last":
        return newest(1)[0]
    if not path.exists() and (DEFAULT_FOLDER / text).exists():
        path = DEFAULT_FOLDER / text
    return _open_and_check(path)


def _open_and_check(path: Path) -> Bundle:
    from simswarm.runner.results.bundle import Bundle

    bundle = Bundle(path)
    if problem := bundle.integrity_problem:
        warn(f"warning: {path}: {problem}")
    return bundle


@contextmanager
def reporting_damage(*bundles: Bundle) -> Iterator[None]:
    """Report errors from unexpected content in this block as damage of the bundles."""
    try:
        yield
    except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
        names = " or ".join(str(bundle.path) for bundle in bundles)
        raise InvalidUsage(f"{names} is damaged ({type(error).__name__}: {error})") from error


def newest(count: int) -> list[Bundle]:
    """Return the newest bundles, oldest first."""
    from simswarm.runner.results.bundle import DEFAULT_FOLDER

    paths = list_runs()
    if len(paths) < count:
        found = "is only 1 bundle" if len(paths) == 1 else f"are only {len(paths)} bundles"
        raise InvalidUsage(f"there {found} in {DEFAULT_FOLDER}")
    return [_open_and_check(path) for path in paths[-count:]]
