"""`simswarm trace`: the records of a bundle, as NDJSON."""

from __future__ import annotations

from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.bundles import BUNDLE, open_bundle
from simswarm.cli.exits import (
    InvalidUsage,
    as_usage_error,
    handle_errors,
)
from simswarm.cli.options import parse_duration_option
from simswarm.cli.state import print_json_stream, put, state
from simswarm.swarm.base.errors import InvalidSpec

if TYPE_CHECKING:
    from simswarm.runner.results.bundle import Bundle

KIND = Annotated[
    list[str] | None,
    typer.Option(
        metavar="GLOB",
        help="Print only records whose kind matches this pattern, such as 'task.*'. Repeatable.",
    ),
]

NODE = Annotated[
    list[str] | None,
    typer.Option(metavar="NAME", help="Print only records of this node. Repeatable."),
]

SINCE = Annotated[
    str | None,
    typer.Option(metavar="TIME", help="Print only records at or after this time, such as 20s."),
]

UNTIL = Annotated[
    str | None, typer.Option(metavar="TIME", help="Print only records at or before this time.")
]


@handle_errors
def trace(
    bundle: BUNDLE,
    kind: KIND = None,
    node: NODE = None,
    since: SINCE = None,
    until: UNTIL = None,
) -> None:
    """Print a run's trace as NDJSON.

    With --format json, the records are printed as one object.

    Example:
        simswarm trace last --kind 'task.*' --since 20s
    """
    patterns = kind or []
    nodes = node or []
    for pattern in patterns:
        _check_kind(pattern)
    opened = open_bundle(bundle)
    first = None if since is None else _parse_time(since, "--since")
    last = None if until is None else _parse_time(until, "--until")
    if first is not None and last is not None and first > last:
        raise InvalidUsage(f"--since {since} is later than --until {until}")
    for name in nodes:
        _check_node(name, opened)
    matches = (
        (line, record)
        for line, record in opened.iter_raw_records()
        if _passes_filters(record, patterns, nodes, first, last)
    )
    if state.format == "json":
        for _ in opened.iter_raw_records():
            pass  # a damaged record must be reported before the object has begun
        print_json_stream(
            {"bundle": str(opened.path)}, "records", (record for _, record in matches)
        )
        return
    for line, _ in matches:
        put(line.decode(errors="replace"))
        if state.is_stdout_closed:
            return


def _check_kind(pattern: str) -> None:
    from simswarm.swarm.base.trace.kinds import match_kinds

    with as_usage_error(InvalidSpec, "--kind: "):
        match_kinds(pattern)


def _check_node(node: str, bundle: Bundle) -> None:
    """Refuse a node name that appears neither in the result nor in the trace."""
    nodes = bundle.result.get("nodes", {})
    if node not in nodes and not any(
        record["node"] == node for _, record in bundle.iter_raw_records()
    ):
        raise InvalidUsage(f"--node: unknown node '{node}'; expected one of: {', '.join(nodes)}")


def _parse_time(text: str, flag: str) -> float:
    sign, rest = (-1, text[1:]) if text.startswith("-") else (1, text)
    return sign * parse_duration_option(rest, flag) / 1e9


def _passes_filters(
    record: dict[str, Any],
    patterns: list[str],
    nodes: list[str],
    first: float | None,
    last: float | None,
) -> bool:
    return (
        (not patterns or any(fnmatchcase(record["kind"], pattern) for pattern in patterns))
        and (not nodes or record["node"] in nodes)
        and (first is None or record["t"] >= first)
        and (last is None or record["t"] <= last)
    )
