"""The acceptance table, which maps the rules that Swarm's own tests assert to our tests.

`rows/*.toml` lists the rules, one file per area. A test anywhere under `tests/` proves a rule if
its name begins with the rule's id: `test_rep07_…`, or `test_rep07_rep08_…` for two rules. A rule
that depends on an unimplemented feature has the key `needs`, and a rule that doesn't apply gives
the reason in `moot`. `python -m tests.acceptance` writes the table.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.paths import ROOT

TESTS = ROOT / "tests"
LISTS = Path(__file__).with_name("rows")

HOLDS, FAILS, NO_TEST, NOT_RUN = "holds", "**fails**", "no test yet", "not run"

_ID = r"[a-z]{3}\d\d"
_TEST = re.compile(rf"^ *def (test_((?:{_ID}_)+)\w*)\(", re.M)


@dataclass(frozen=True)
class Row:
    """A rule that Swarm's own tests assert."""

    id: str
    says: str
    upstream: str
    needs: str
    moot: str = ""

    @property
    def excuse(self) -> str:
        """Return why no test proves this row; empty if one should."""
        if self.moot:
            return f"doesn't apply: {self.moot}"
        return f"not built: {self.needs}" if self.needs else ""


@dataclass(frozen=True)
class Area:
    """The rules of one area: one file of the list."""

    title: str
    source: str
    rows: tuple[Row, ...]


Proofs = Mapping[str, tuple[str, ...]]
"""Row → its tests, as pytest names them relative to `tests/`."""


def areas(lists: Path = LISTS) -> list[Area]:
    """Return the whole list."""
    return [_area(tomllib.loads(path.read_text())) for path in sorted(lists.glob("*.toml"))]


def _area(read: dict) -> Area:
    rows = (
        Row(id, row["says"], row["test"], row.get("needs", ""), row.get("moot", ""))
        for id, row in read["rows"].items()
    )
    return Area(read["title"], read["source"], tuple(rows))


def proofs(tests: Path = TESTS) -> Proofs:
    """Return the tests that have rows' ids in their names."""
    found: dict[str, list[str]] = {}
    for path in sorted(tests.rglob("test_*.py")):
        for name, ids in _TEST.findall(path.read_text()):
            for id in ids.rstrip("_").split("_"):
                found.setdefault(id, []).append(f"{path.relative_to(tests)}::{name}")
    return {id: tuple(names) for id, names in found.items()}


def contradictions(listed: Iterable[Area], proved: Proofs) -> list[str]:
    """Return mistakes: ids of no row or of two rows, and tests of something that isn't built."""
    rows = [row for area in listed for row in area.rows]
    ids = [row.id for row in rows]
    return [
        *(f"{id}: {proved[id][0]} proves no row" for id in sorted(set(proved) - set(ids))),
        *(f"{id}: two rows" for id in sorted({id for id in ids if ids.count(id) > 1})),
        *(
            f"{row.id}: proved, and yet {row.excuse}"
            for row in rows
            if row.excuse and row.id in proved
        ),
    ]


def get_verdict(row: Row, proved: Proofs, outcomes: Mapping[str, str]) -> str:
    """Return a row's verdict; `outcomes` has those of the rows whose tests have run."""
    if row.excuse:
        return row.excuse
    return outcomes.get(row.id, NOT_RUN) if row.id in proved else NO_TEST


def render(
    listed: Iterable[Area], proved: Proofs, verdicts: Mapping[str, str], checks: Mapping[str, str]
) -> str:
    """Return the table, with each row's verdict and the invariants that check it in every run."""
    lines = [
        "# Acceptance",
        "",
        "The rules that Swarm's own tests assert, and the tests that prove them here.",
        "Written by `python -m tests.acceptance`, which runs them, from the list in",
        "`tests/acceptance/rows/`.",
    ]
    for area in listed:
        lines += [
            "",
            f"## {area.title}",
            "",
            f"Upstream: {area.source}",
            "",
            "| row | says | upstream test | our test | verdict | checked in every run by |",
            "| --- | --- | --- | --- | --- | --- |",
        ]
        for row in area.rows:
            tests = "<br>".join(f"`{test}`" for test in proved.get(row.id, ()))
            cells = row.id, row.says, row.upstream, tests, verdicts[row.id], checks[row.id]
            lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines) + "\n"
