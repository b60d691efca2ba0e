"""`simswarm export`: a run in the form of other tools."""

from __future__ import annotations

from importlib.resources import files
from pathlib import Path
from typing import Annotated

import typer

from simswarm.cli.bundles import BUNDLE, open_bundle
from simswarm.cli.exits import NOT_DETERMINISTIC, OK, InvalidUsage, guarded
from simswarm.cli.run import duration_option
from simswarm.cli.state import put, put_detail, put_json, say, state
from simswarm.files.userfiles import make_subfolder, refuse_inputs, write_file

FORMATS = ("tla",)
SPECIFICATION = ("SwarmRaft.tla", "RaftTrace.tla", "RaftTrace.cfg")


@guarded
def export(
    bundle: BUNDLE,
    to: Annotated[str, typer.Option("--to", help="The format: tla (Raft's events for TLC).")],
    out: Annotated[
        Path | None, typer.Option(help="The folder to write; else beside the bundle.")
    ] = None,
    until: Annotated[str | None, typer.Option(help="Up to here, such as 20s.")] = None,
) -> None:
    """Write a run's Raft events as a TLA+ trace, with the specification to check it against."""
    from simswarm.check.raft.formal.tla import TRACE_MODULE, module
    from simswarm.runner.formal import traced
    from simswarm.scenario.loading.load import load_locked

    if to not in FORMATS:
        raise InvalidUsage(f"no format '{to}': there is {', '.join(FORMATS)}")
    opened = open_bundle(bundle)
    if out is not None:
        refuse_inputs(out, *(out / name for name in (f"{TRACE_MODULE}.tla", *SPECIFICATION)))
    end = None if until is None else duration_option(until, "--until")
    found = traced(load_locked(opened.lock), end)
    if until is None and found.digest != opened.result.get("digest"):
        say("the run could not be reproduced: simswarm replay --verify says where it differs")
        raise typer.Exit(NOT_DETERMINISTIC)
    folder = out or make_subfolder(opened.path.parent, f"{opened.path.stem}.tla")
    note = f"{opened.path.name}: {len(found.events)} events of Raft"
    trace = folder / f"{TRACE_MODULE}.tla"
    write_file(trace, module(found.events, found.members, note))
    for name in SPECIFICATION:
        text = files("simswarm.check.raft.formal").joinpath(name).read_text(encoding="utf-8")
        write_file(folder / name, text)
    if state.format != "text":
        put_json({"folder": str(folder), "format": to, "events": len(found.events)})
        raise typer.Exit(OK)
    put(f"{folder}: {len(found.events)} events of Raft, and the specification")
    command = "java -cp tla2tools.jar tlc2.TLC -difftrace RaftTrace"
    put_detail(f"check   {command}   (there; docs/how-to/formal.md)", wrap=False)
