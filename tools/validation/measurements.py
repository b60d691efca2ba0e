"""Stores the values of real runs, so that any model can be scored against them without Docker."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import msgspec

from tools.origin import ROOT

PUBLISHED = ROOT / "results" / "validation.json"


class Measurement(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One run of a scenario on Docker's own swarm."""

    scenario: str
    scenario_digest: str
    fault_time: str
    started: str
    """The start of the run, in ISO 8601 format."""
    cpus: int
    engine_version: str = ""
    load: float = 0.0
    """The machine's load average per CPU at the end of the run, which includes the swarm."""
    values: dict[str, float] = {}
    """The measured value of each expectation that has one, by name."""
    problems: tuple[str, ...] = ()
    """Stalls of the machine, and the reasons for missing values."""


def read_measurements(path: Path) -> list[Measurement]:
    """Read the runs in a file, in the order of their execution."""
    return msgspec.json.decode(path.read_bytes(), type=list[Measurement])


def write_measurements(path: Path, measurements: Sequence[Measurement]) -> None:
    """Write runs to a JSON file, one on each line."""
    lines = b",\n".join(map(msgspec.json.encode, measurements))
    path.write_bytes(b"[\n" + lines + b"\n]\n")
