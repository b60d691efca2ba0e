"""Reads `watched.toml`, which maps each rule of Swarm to the invariants that check it."""

from __future__ import annotations

import tomllib
from collections.abc import Sequence
from pathlib import Path

from simswarm.check.monitor import Monitor
from tests.acceptance.table import Area

LIST = Path(__file__).with_name("watched.toml")

Watched = dict[str, str]
"""Row id → the text of its "checked by" cell: its invariants, or the reason why it has none."""


def watched(table: Sequence[Area], text: str, names: Sequence[str]) -> tuple[Watched, list[str]]:
    """Return the "checked by" text of each row, and the errors in the TOML document `text`.

    `names` contains the names of all invariants.
    """
    document = tomllib.loads(text)
    cells: Watched = {}
    by_row: dict[str, list[str]] = {}
    for name, ids in document["watched"].items():
        for id in ids:
            by_row.setdefault(id, []).append(name)
    errors = [f"{name}: no such invariant" for name in document["watched"] if name not in names]
    for id, invariants in by_row.items():
        cells[id] = ", ".join(f"**{name}**" for name in invariants)
    for reason in document["unwatched"]:
        errors += [f"{id}: listed twice" for id in reason["rows"] if id in cells]
        cells |= dict.fromkeys(reason["rows"], reason["why"])
    rows = {row.id: row for area in table for row in area.rows}
    cells |= {row.id: f"Doesn't apply: {row.moot}." for row in rows.values() if row.moot}
    errors += [f"{id}: not listed" for id in rows if id not in cells]
    errors += [f"{id}: no such row" for id in cells if id not in rows]
    return cells, errors


def invariant_names() -> list[str]:
    """Return the names of all invariants."""
    return [invariant.name for invariant in Monitor(lambda: 0, lambda *_: None).invariants]
