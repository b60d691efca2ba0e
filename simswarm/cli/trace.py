"""`simswarm trace`: the records of a bundle, as NDJSON or as a TLA+ trace."""

from __future__ import annotations

from fnmatch import fnmatchcase
from importlib.resources import files
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.bundles import BUNDLE, open_bundle
from simswarm.cli.exits import (
    NOT_DETERMINISTIC,
    InvalidUsage,
    handle_errors,
    print_failure,
    refuse_options,
)
from simswarm.cli.run import parse_duration_option
from simswarm.cli.state import print_detail, print_json, print_json_stream, put, state, warn
from simswarm.files.userfiles import refuse_overwriting_inputs, write_file
from simswarm.swarm.base.errors import InvalidSpec

if TYPE_CHECKING:
    from simswarm.runner.results.bundle import Bundle

SPECIFICATION = ("SwarmRaft.tla", "RaftTrace.tla", "RaftTrace.cfg")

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

TLA = Annotated[
    Path | None,
    typer.Option(
        metavar="DIR",
        help="Write the Raft events and their TLA+ specification to this directory, for the "
        "TLC model checker.",
    ),
]


@handle_errors
def trace(
    bundle: BUNDLE,
    kind: KIND = None,
    node: NODE = None,
    since: SINCE = None,
    until: UNTIL = None,
    tla: TLA = None,
) -> None:
    """Print a run's trace as NDJSON, or export its Raft events to TLA+.

    With --format json, the records are printed as one object.

    Example:
        simswarm trace last --kind 'task.*' --since 20s
        simswarm trace last --tla spec
    """
    if tla is not None:
        filters = {"--kind": bool(kind), "--node": bool(node), "--since": since}
        refuse_options("--tla needs all Raft events from the start of the run", filters)
        _export_tla(bundle, tla, until)
        return
    patterns, nodes = kind or [], node or []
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


def _export_tla(bundle: str, folder: Path, until: str | None) -> None:
    """Replay a run, and write its Raft events with the specification to check them against."""
    from simswarm.check.raft.formal.tla import TRACE_MODULE, format_module
    from simswarm.runner.formal import record_raft_events
    from simswarm.scenario.loading.load import load_locked

    opened = open_bundle(bundle)
    if "live" in opened.result:
        raise InvalidUsage(
            f"--tla replays a simulated run, but {opened.path} is a real run; "
            "simulate its scenario with simswarm run"
        )
    trace_file = folder / f"{TRACE_MODULE}.tla"
    refuse_overwriting_inputs(folder, trace_file, *(folder / name for name in SPECIFICATION))
    end = None if until is None else parse_duration_option(until, "--until")
    replayed = record_raft_events(load_locked(opened.lock), end)
    if until is None and replayed.digest != opened.result.get("digest"):
        message = "the run could not be reproduced: simswarm replay --verify shows where it differs"
        warn(message)
        print_failure(NOT_DETERMINISTIC, message)
        raise typer.Exit(NOT_DETERMINISTIC)
    count = len(replayed.events)
    note = f"{opened.path.name}: {count} Raft events"
    write_file(trace_file, format_module(replayed.events, replayed.members, note))
    for name in SPECIFICATION:
        text = files("simswarm.check.raft.formal").joinpath(name).read_text(encoding="utf-8")
        write_file(folder / name, text)
    if state.format != "text":
        print_json({"folder": str(folder), "format": "tla", "events": count})
        return
    put(f"{folder}: {count} Raft events, and the specification")
    command = "java -cp tla2tools.jar tlc2.TLC -difftrace RaftTrace"
    print_detail(f"check   {command}   (in that directory; see docs/how-to/formal.md)", wrap=False)


def _check_kind(pattern: str) -> None:
    from simswarm.swarm.base.trace_schema import match_kinds

    try:
        match_kinds(pattern)
    except InvalidSpec as error:
        raise InvalidUsage(f"--kind: {error.message}") from None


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
