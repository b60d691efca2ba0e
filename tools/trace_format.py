"""Generate the tables of `docs/trace-format.md` from the trace schema."""

from __future__ import annotations

import argparse
import re
from pathlib import Path

from simswarm.swarm.base.trace_schema import SCHEMA, Kind

PAGE = Path(__file__).resolve().parents[1] / "docs" / "trace-format.md"


def update_tables(page: str) -> str:
    """Return the page with the current table below the marker of each group of kinds.

    Raises:
        ValueError: the page's markers are not the schema's groups.
    """
    marked_table = re.compile(r"<!-- generated: (\w+) -->\n\n(?:\|.*\n)*")
    if (found := marked_table.findall(page)) != list(SCHEMA):
        raise ValueError(f"{PAGE}: expected markers for {list(SCHEMA)}, found {found}")
    return marked_table.sub(lambda match: _format_table(match[1]), page)


def _format_table(group: str) -> str:
    head = f"<!-- generated: {group} -->\n\n| kind | fields | when |\n| --- | --- | --- |\n"
    return head + "".join(map(_format_row, SCHEMA[group]))


def _format_row(kind: Kind) -> str:
    fields = "".join(f"`{name}` " for name in kind.fields.split())
    level = "*full.* " if kind.is_full_only else ""
    return f"| `{kind.name}` | {fields}| {level}{kind.when} |\n"


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__).parse_args()
    PAGE.write_text(update_tables(PAGE.read_text()))
