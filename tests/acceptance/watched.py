"""The page on invariants: which of them check each rule of Swarm in every run, or why none does.

`python -m tests.acceptance.watched` writes `docs/reference/invariants.md` from `watched.toml` and
the rows.
"""

from __future__ import annotations

import tomllib
from collections.abc import Sequence
from pathlib import Path

from simswarm.check.monitor import Monitor
from tests.acceptance.table import TESTS, Area, areas

PAGE = TESTS.parent / "docs/reference/invariants.md"
LIST = Path(__file__).with_name("watched.toml")

INTRODUCTION = """\
# Invariants and Swarm's rules

simswarm checks invariants at every moment of every run, whatever the scenario expects. This page
lists the rules that Swarm's own tests assert. For each rule it names the invariants that report a
violation (in bold), or says why there is none. An invariant may not notice every violation of its
rule; the tests in `tests/acceptance.md` are more thorough. A live run lists the invariants that it
can't check.

Written by `python -m tests.acceptance.watched` from `tests/acceptance/`."""

Watched = dict[str, str]
"""Row → its invariants, or the reason why there are none, as text for the page."""


def watched(listed: Sequence[Area], text: str, names: Sequence[str]) -> tuple[Watched, list[str]]:
    """Return the text for each row, and the mistakes in the list. `names`: of all invariants."""
    read = tomllib.loads(text)
    said: Watched = {}
    by_row: dict[str, list[str]] = {}
    for name, ids in read["watched"].items():
        for id in ids:
            by_row.setdefault(id, []).append(name)
    wrong = [f"{name}: no such invariant" for name in read["watched"] if name not in names]
    for id, found in by_row.items():
        said[id] = ", ".join(f"**{name}**" for name in found)
    for reason in read["unwatched"]:
        wrong += [f"{id}: said twice" for id in reason["rows"] if id in said]
        said |= dict.fromkeys(reason["rows"], reason["why"])
    rows = {row.id: row for area in listed for row in area.rows}
    said |= {row.id: f"Doesn't apply: {row.moot}." for row in rows.values() if row.moot}
    wrong += [f"{id}: nothing said" for id in rows if id not in said]
    wrong += [f"{id}: no such row" for id in said if id not in rows]
    return said, wrong


def invariant_names() -> list[str]:
    """Return the names of all invariants."""
    return [one.name for one in Monitor(lambda: 0, lambda *_: None).invariants]


def render(listed: Sequence[Area], said: Watched) -> str:
    """Return the page."""
    lines = [INTRODUCTION]
    for area in listed:
        lines += ["", f"## {area.title}", "", "| id | rule | checked by |", "| --- | --- | --- |"]
        lines += [f"| {row.id} | {row.says} | {said[row.id]} |" for row in area.rows]
    return "\n".join(lines) + "\n"


def main() -> int:
    """Write the page, unless the list has mistakes."""
    listed = areas()
    said, wrong = watched(listed, LIST.read_text(), invariant_names())
    if wrong:
        print("\n".join(wrong))
        return 2
    PAGE.write_text(render(listed, said))
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
