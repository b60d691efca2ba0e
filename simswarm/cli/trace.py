"""`simswarm trace`: the records of a bundle, as NDJSON or as a TLA+ trace."""

from __future__ import annotations

from fnmatch import fnmatchcase
from importlib.resources import files
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.bundles import BUNDLE, open_bundle
from simswarm.cli.exits import NOT_DETERMINISTIC, InvalidUsage, guarded, refuse_options
from simswarm.cli.run import duration_option
from simswarm.cli.state import put, put_detail, put_json, put_json_stream, state, warn
from simswarm.files.userfiles import refuse_inputs, write_file
from simswarm.swarm.base.errors import InvalidSpec

if TYPE_CHECKING:
    from simswarm.runner.results.bundle import Bundle

SPECIFICATION = ("SwarmRaft.tla", "RaftTrace.tla", "RaftTrace.cfg")


@guarded
def trace(
    bundle: BUNDLE,
    kind: Annotated[
        list[str] | None, typer.Option(help="Only kinds like this: 'task.*'. May be repeated.")
    ] = None,
    node: Annotated[str | None, typer.Option(help="Only records of this node.")] = None,
    since: Annotated[str | None, typer.Option(help="From here on, such as 20s.")] = None,
    until: Annotated[str | None, typer.Option(help="Up to here.")] = None,
    tla: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR", help="Write Raft's events and their TLA+ specification here, for TLC."
        ),
    ] = None,
) -> None:
    """Print a run's trace records as NDJSON, or export its Raft events to TLA+.

    With --format json, the records are printed as one object.
    """
    if tla is not None:
        filters = {"--kind": bool(kind), "--node": node, "--since": since}
        refuse_options("--tla needs all Raft events from the start of the run", filters)
        _export_tla(bundle, tla, until)
        return
    patterns = kind or []
    for pattern in patterns:
        _check_kind(pattern)
    opened = open_bundle(bundle)
    first = None if since is None else _instant(since, "--since")
    last = None if until is None else _instant(until, "--until")
    if first is not None and last is not None and first > last:
        raise InvalidUsage(f"--since {since} is later than --until {until}")
    if node is not None:
        _check_node(node, opened)
    found = (
        (line, record)
        for line, record in opened.pairs()
        if _matches(record, patterns, node, first, last)
    )
    if state.format == "json":
        for _ in opened.pairs():
            pass  # a damaged record must be reported before the object has begun
        put_json_stream({"bundle": str(opened.path)}, "records", (record for _, record in found))
        return
    for line, _ in found:
        put(line.decode(errors="replace"))
        if state.is_stdout_closed:
            return


def _export_tla(bundle: str, folder: Path, until: str | None) -> None:
    """Replay a run, and write its Raft events with the specification to check them against."""
    from simswarm.check.raft.formal.tla import TRACE_MODULE, module
    from simswarm.runner.formal import traced
    from simswarm.scenario.loading.load import load_locked

    opened = open_bundle(bundle)
    if "live" in opened.result:
        raise InvalidUsage(
            f"--tla replays a simulated run, but {opened.path} is a real run; "
            "simulate its scenario with simswarm run"
        )
    trace_file = folder / f"{TRACE_MODULE}.tla"
    refuse_inputs(folder, trace_file, *(folder / name for name in SPECIFICATION))
    end = None if until is None else duration_option(until, "--until")
    replayed = traced(load_locked(opened.lock), end)
    if until is None and replayed.digest != opened.result.get("digest"):
        warn("the run could not be reproduced: simswarm replay --verify says where it differs")
        raise typer.Exit(NOT_DETERMINISTIC)
    count = len(replayed.events)
    note = f"{opened.path.name}: {count} events of Raft"
    write_file(trace_file, module(replayed.events, replayed.members, note))
    for name in SPECIFICATION:
        text = files("simswarm.check.raft.formal").joinpath(name).read_text(encoding="utf-8")
        write_file(folder / name, text)
    if state.format != "text":
        put_json({"folder": str(folder), "format": "tla", "events": count})
        return
    put(f"{folder}: {count} events of Raft, and the specification")
    command = "java -cp tla2tools.jar tlc2.TLC -difftrace RaftTrace"
    put_detail(f"check   {command}   (there; docs/how-to/formal.md)", wrap=False)


def _check_kind(pattern: str) -> None:
    from simswarm.swarm.base.trace_schema import match_kinds

    try:
        match_kinds(pattern)
    except InvalidSpec as error:
        raise InvalidUsage(f"--kind: {error.message}") from None


def _check_node(node: str, bundle: Bundle) -> None:
    """Refuse a name that is neither in the result nor, like a removed node, in the trace."""
    nodes = bundle.result.get("nodes", {})
    if node not in nodes and not any(record["node"] == node for _, record in bundle.pairs()):
        raise InvalidUsage(f"--node: the run has no node '{node}'; its nodes: {', '.join(nodes)}")


def _instant(text: str, flag: str) -> float:
    sign, rest = (-1, text[1:]) if text.startswith("-") else (1, text)
    return sign * duration_option(rest, flag) / 1e9


def _matches(
    record: dict[str, Any],
    patterns: list[str],
    node: str | None,
    first: float | None,
    last: float | None,
) -> bool:
    return (
        (not patterns or any(fnmatchcase(record["kind"], pattern) for pattern in patterns))
        and (node is None or record["node"] == node)
        and (first is None or record["t"] >= first)
        and (last is None or record["t"] <= last)
    )
