"""Generate the tables of `docs/trace-format.md` from the classes of the trace records."""

from __future__ import annotations

import argparse
import inspect
import re
from pathlib import Path
from types import NoneType
from typing import Literal, get_args, get_origin

from msgspec import UnsetType
from msgspec.structs import FieldInfo, fields

from simswarm.swarm.base.trace.kinds import GROUPS
from simswarm.swarm.base.trace.record import TraceRecord

PAGE = Path(__file__).resolve().parents[1] / "docs" / "trace-format.md"
UNITS = {"Duration": "ns", "Instant": "ns", "Seconds": "s", "Bytes": "bytes", "PerMillion": "ppm"}
"""The units, by the name of their type alias."""
LISTED_ONCE = {"TaskStateName": "state"}
"""The closed sets that are too long to repeat in each row, with their names on the page."""


def update_tables(page: str) -> str:
    """Return the page with the current table below the marker of each group of kinds.

    Raises:
        ValueError: the page's markers are not the groups of the classes.
    """
    marked_table = re.compile(r"<!-- generated: (\w+) -->\n\n(?:\|.*\n)*")
    if (found := marked_table.findall(page)) != list(GROUPS):
        raise ValueError(f"{PAGE}: expected markers for {list(GROUPS)}, found {found}")
    return marked_table.sub(lambda match: _format_table(match[1]), page)


def _format_table(group: str) -> str:
    head = f"<!-- generated: {group} -->\n\n| kind | fields | when |\n| --- | --- | --- |\n"
    return head + "".join(map(_format_row, GROUPS[group]))


def _format_row(cls: type[TraceRecord]) -> str:
    # The source text of the annotations still has the aliases, which name the units.
    written = {
        name: text for base in cls.__mro__ for name, text in inspect.get_annotations(base).items()
    }
    own = (field for field in fields(cls) if field.encode_name in cls.list_field_names())
    columns = "".join(f"{_format_field(field, written[field.name])} " for field in own)
    level = "*full.* " if cls.is_full_only else ""
    when = " ".join(str(cls.__doc__).split())
    return f"| `{cls.get_kind()}`<br>`{cls.__name__}` | {columns}| {level}{when} |\n"


def _format_field(field: FieldInfo, annotation: str) -> str:
    """Return a field's name and, unless it is a string that is always there, its type."""
    names = (UNITS | LISTED_ONCE).items()
    alias = next((name for key, name in names if re.search(rf"\b{key}\b", annotation)), None)
    text = _format_type(field.type, alias)
    if not field.required or NoneType in get_args(field.type):
        text += "?"
    return f"`{field.encode_name}`" if text == "str" else f"`{field.encode_name}:{text}`"


def _format_type(annotation: object, alias: str | None) -> str:
    arguments = get_args(annotation)
    if get_origin(annotation) is tuple:
        return f"[{_format_type(arguments[0], alias)}]"
    if get_origin(annotation) is Literal:
        return alias or "/".join(arguments)
    if isinstance(annotation, type):
        return alias or annotation.__name__
    (present,) = (option for option in arguments if option not in (NoneType, UnsetType))
    return _format_type(present, alias)


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__).parse_args()
    PAGE.write_text(update_tables(PAGE.read_text()))
