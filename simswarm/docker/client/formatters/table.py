"""Formats a list of objects as a table, as JSON, with a Go template, or as ids alone.

Source: docker/cli cli/command/formatter (Context.Write, its tab writer), Go's text/tabwriter.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from simswarm.docker.flags import ListFormat
from simswarm.swarm.base.gotemplate import Struct, parse_template, render, to_json

MIN_WIDTH = 10
GAP = 3
LABELS = "_Labels"
"""The row key that holds the label mapping, which templates read with `{{.Label "a"}}`."""


class Columns(NamedTuple):
    """The columns of a table. Field lists are strings of space-separated names."""

    default_fields: str
    extra_fields: str = ""
    """Additional fields that are available only in templates."""
    headings: Mapping[str, str] = {}
    """The heading of each field whose heading is not its name in upper case."""
    id: str = "ID"
    """The field that `--quiet` prints. Fields that begin with `_` are hidden from templates."""
    type: str = ""
    """The Go type of a row, used in errors about unknown fields."""

    def get_heading(self, field: str) -> str:
        """Return the heading of a field."""
        words = re.sub("(?<=[a-z])(?=[A-Z])", " ", field.removeprefix("_")).upper()
        return self.headings.get(field, words)


def format_list(
    columns: Columns, rows: Sequence[Mapping[str, Any]], list_format: ListFormat
) -> str:
    """Format rows as the Docker CLI's list commands do, according to `--format` and `--quiet`.

    Raises:
        BadTemplate: The template is invalid.
    """
    form = list_format.format
    if list_format.quiet and form in ("", "table"):
        return "\n".join(str(row[columns.id]) for row in rows)
    if form in ("", "table"):
        fields = columns.default_fields.split()
        cells = [[columns.get_heading(field) for field in fields]]
        cells += [[str(row[field]) for field in fields] for row in rows]
        return align_columns(cells)
    if form == "json":
        return "\n".join(map(to_json, map(_get_visible_fields, rows)))
    template = form.removeprefix("table ").replace("\\t", "\t").replace("\\n", "\n")
    parse_template(template)  # report its errors even if there are no rows
    ordered = [_build_template_fields(row, columns) for row in rows]
    lines = [render(template, row) for row in ordered]
    if form.startswith("table "):
        fields = f"{columns.default_fields} {columns.extra_fields}".split()
        headings = {field: columns.get_heading(field) for field in fields}
        lines.insert(0, render(template, Struct(columns.type, headings, Label=_get_label_heading)))
    return align_columns([line.split("\t") for line in lines])


def _get_label_heading(key: str) -> str:
    """Return the heading of `{{.Label KEY}}`: the words in the last part of the key."""
    return re.sub("[-_]", " ", key.rpartition(".")[2])


def _get_visible_fields(row: Mapping[str, Any]) -> dict[str, Any]:
    return {key: row[key] for key in sorted(row) if not key.startswith("_")}


def _build_template_fields(row: Mapping[str, Any], columns: Columns) -> Struct:
    """Return a row's fields, and the method `Label` if the row has labels."""
    methods = {"Label": lambda name: (row[LABELS] or {}).get(name, "")} if LABELS in row else {}
    return Struct(columns.type, _get_visible_fields(row), **methods)


def align_columns(lines: Sequence[Sequence[str]]) -> str:
    """Align cells: a column is as wide as its widest cell plus `GAP`, and at least `MIN_WIDTH`."""
    widths: dict[int, int] = {}
    for line in lines:
        for number, cell in enumerate(line[:-1]):
            widths[number] = max(widths.get(number, MIN_WIDTH), len(cell) + GAP)
    return "\n".join(
        "".join(cell.ljust(widths[number]) for number, cell in enumerate(line[:-1])) + line[-1]
        for line in lines
    )
