"""`simswarm init`: a first scenario with its stack file."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Annotated

import typer

from simswarm.cli.exits import LIVE, InvalidUsage, guarded, put_failure
from simswarm.cli.state import put, put_json, say, state
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.printable import printable
from simswarm.userfiles import make_subfolder, write_file

EXAMPLE = {
    "scenario.yaml": b"""\
simswarm: 1
name: my-swarm
title: A worker loses power
stack: ./stack.yml
cluster: {managers: 3, workers: 3}
events:
- {id: outage, at: 30s, crash: w1}
expect:
- converged: {after: outage, within: 60s}
""",
    "stack.yml": b"""\
version: "3.9"
services:
  web:
    image: nginx:1.27
    deploy: {replicas: 6}
""",
}


@guarded
def init(
    folder: Annotated[Path, typer.Argument(help="The folder for the files.")] = Path(),
    from_swarm: Annotated[
        bool, typer.Option("--from-swarm", help="Copy a running swarm; it is only read.")
    ] = False,
    context: Annotated[str | None, typer.Option(help="The Docker context of that swarm.")] = None,
    with_env: Annotated[
        bool, typer.Option("--with-env", help="Copy the values of environment variables.")
    ] = False,
    with_configs: Annotated[
        bool, typer.Option("--with-configs", help="Copy the contents of configs.")
    ] = False,
    force: Annotated[bool, typer.Option("--force", help="Overwrite existing files.")] = False,
) -> None:
    """Write a scenario and a stack file: an example, or a copy of a running swarm."""
    files, notes = EXAMPLE, list[str]()
    if from_swarm:
        from simswarm.runner.serve.from_swarm import SwarmCopy, read_swarm

        try:
            copy = SwarmCopy(read_swarm(context), with_env=with_env, with_configs=with_configs)
        except Unavailable as error:
            sys.stderr.write(f"error: {printable(error.message)}\n")
            put_failure(LIVE, error.message)
            raise typer.Exit(LIVE) from None
        files = copy.files()
        notes = [
            *copy.notes,
            "commands and labels are copied as they are: check them for passwords",
        ]
    elif context or with_env or with_configs:
        raise InvalidUsage("--context, --with-env and --with-configs need --from-swarm")
    paths = {folder / name: content for name, content in files.items()}
    for path in paths:
        if (path.exists() or path.is_symlink()) and not force:
            raise InvalidUsage(f"{path} exists: name another folder, or overwrite it with --force")
    for subfolder in {path.parent for path in paths} - {folder}:
        make_subfolder(folder, subfolder.name)
    for path, content in paths.items():
        write_file(path, content, private=with_env or with_configs)
    if state.format == "text":
        put("\n".join(f"wrote {path}" for path in paths))
    else:
        put_json({"files": [str(path) for path in paths], "notes": notes})
    for note in notes:
        say(f"note: {note}")
    say(f"next: simswarm run {next(iter(paths))}")
