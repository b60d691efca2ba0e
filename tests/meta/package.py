"""Lists the package's source files and its public modules."""

from __future__ import annotations

from tests.paths import ROOT

PACKAGE = ROOT / "simswarm"
PUBLIC_MODULES = (
    "simswarm",
    "simswarm.check.history",
    "simswarm.gossip",
    "simswarm.lab",
    "simswarm.raft",
    "simswarm.records",
    "simswarm.store",
    "simswarm.testing",
)


def modules() -> dict[str, str]:
    paths = sorted(PACKAGE.rglob("*.py"))
    return {path.relative_to(PACKAGE).as_posix(): path.read_text() for path in paths}
