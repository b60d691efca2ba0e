"""`simswarm init`: a first scenario for the user's stack, for a running swarm, or as an example."""

from __future__ import annotations

import os
import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.exits import LIVE, InvalidUsage, guarded, put_failure
from simswarm.cli.state import put, put_detail, put_json, split_message, state, warn
from simswarm.cli.variables import ENV, ENV_FILE, variable_settings
from simswarm.files.userfiles import make_subfolder, protecting_inputs, refuse_inputs, write_file
from simswarm.swarm.base.errors import Unavailable

if TYPE_CHECKING:
    from simswarm.live.from_swarm.snapshot import Snapshot

SCENARIO = "scenario.yaml"
_SUFFIXES = (".yml", ".yaml")
EXAMPLE = {
    SCENARIO: b"""\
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
    source: Annotated[
        str,
        typer.Argument(
            metavar="[STACK|FOLDER]",
            help="Your stack file (a.yml,b.yml are merged), or the folder for the files.",
        ),
    ] = ".",
    out: Annotated[
        Path | None,
        typer.Option(help="The file for your stack's scenario; default: scenario.yaml."),
    ] = None,
    env: ENV = None,
    env_file: ENV_FILE = None,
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
    """Write a scenario: for your stack, for a copy of a running swarm, or an example."""
    if not from_swarm and (context or with_env or with_configs):
        raise InvalidUsage("--context, --with-env and --with-configs need --from-swarm")
    names_stack = source.endswith(_SUFFIXES) or Path(source).is_file()
    if names_stack and from_swarm:
        raise InvalidUsage("--from-swarm takes a folder, not a stack file")
    folder = Path() if names_stack else Path(source)
    stack = _named_stack(source) if names_stack else [] if from_swarm else _stack_in(folder)
    notes, options = list[str](), ""
    if stack:
        out = out or folder / SCENARIO
        text, options = _scenario_for(stack, out.parent, env, env_file)
        folder, files = out.parent, {out.name: text}
        notes = ["all but the stack is guessed: read the file, and correct it"]
    elif out or env or env_file:
        raise InvalidUsage("--out, --env and --env-file need a stack file: simswarm init STACK")
    elif from_swarm:
        files, notes = _copy_of_swarm(context, with_env=with_env, with_configs=with_configs)
    else:
        files = EXAMPLE
    paths = {folder / name: content for name, content in files.items()}
    refuse_inputs(*paths)
    for path in paths:
        if (path.exists() or path.is_symlink()) and not force:
            other = "another file with --out" if stack else "another folder"
            raise InvalidUsage(f"{path} exists: name {other}, or overwrite it with --force")
    _write(folder, paths, notes, private=with_env or with_configs)
    command = "serve" if from_swarm else "run"
    put_detail(
        f"next: simswarm {command} {shlex.quote(str(next(iter(paths))))}{options}", wrap=False
    )


def _write(
    folder: Path, paths: Mapping[Path, bytes], notes: Sequence[str], *, private: bool
) -> None:
    for subfolder in {path.parent for path in paths} - {folder}:
        make_subfolder(folder, subfolder.name)
    for path, content in paths.items():
        write_file(path, content, private=private)
    if state.format == "text":
        put(*(f"wrote {path}" for path in paths))
    else:
        put_json({"files": [str(path) for path in paths], "notes": list(notes)})
    for note in notes:
        put_detail(f"note: {note}")


def _copy_of_swarm(
    context: str | None, *, with_env: bool, with_configs: bool
) -> tuple[dict[str, bytes], list[str]]:
    """Return the files that describe a running swarm, and notes on them."""
    from simswarm.live.from_swarm.swarm_copy import SwarmCopy

    snapshot = read_running_swarm(context)
    copy = SwarmCopy(snapshot, with_env=with_env, with_configs=with_configs)
    files, notes = copy.files(), list(copy.notes)
    if snapshot.secrets:
        notes.append("secrets can't be read: a deploy to the copy takes them to be unchanged")
    shown = {"variables": with_env, "configs": with_configs}
    if hidden := " and ".join(kind for kind, is_shown in shown.items() if not is_shown):
        notes.append(
            f"{hidden} are replaced by six digits of their SHA-256, against which a reader "
            "can test guesses of a weak password"
        )
    plain = "".join(f"{kind}, " for kind, is_shown in shown.items() if is_shown)
    notes.append(
        f"{plain}commands, labels and the options of drivers are copied as they are: "
        "check them for passwords before you share the files"
    )
    return files, notes


def read_running_swarm(context: str | None) -> Snapshot:
    """Read the swarm of a Docker context, or end the command with the reason why that fails."""
    from simswarm.live.from_swarm.snapshot import read_swarm

    try:
        return read_swarm(context)
    except Unavailable as error:
        warn(*split_message(f"error: {error.message}"))
        put_failure(LIVE, error.message)
        raise typer.Exit(LIVE) from None


def _text(file: Path) -> str:
    from simswarm.scenario.text.files import Unreadable, file_text

    try:
        return file_text(file)
    except Unreadable as error:
        raise InvalidUsage(error.reason) from None


def _named_stack(source: str) -> list[Path]:
    from simswarm.scenario.loading.load import looks_like_scenario

    files = [Path(source)] if Path(source).exists() else list(map(Path, source.split(",")))
    for file in files:
        if looks_like_scenario(_text(file)):
            raise InvalidUsage(f"{file} is a scenario already: simswarm run {file}")
    return files


def _stack_in(folder: Path) -> list[Path]:
    """Return the stack file in a folder, or nothing if there is none."""
    from simswarm.scenario.loading.load import looks_like_stack

    found = []
    for file in sorted(file for suffix in _SUFFIXES for file in folder.glob(f"[!.]*{suffix}")):
        # A file that is only probed is no input: --force may replace an earlier scenario.
        with suppress(InvalidUsage), protecting_inputs():
            if looks_like_stack(_text(file)):
                found.append(file)
    if len(found) > 1:
        names = ", ".join(file.name for file in found)
        raise InvalidUsage(f"there are several stack files ({names}): simswarm init {found[0]}")
    return found


def _scenario_for(
    stack: Sequence[Path], folder: Path, env: list[str] | None, env_files: list[Path] | None
) -> tuple[bytes, str]:
    """Return a scenario for a stack, to be written into `folder`, and the options for its runs."""
    from simswarm.scenario.first_scenario import first_scenario

    paths = {"stack": _relative(stack, folder)}
    if env_files:
        paths["env_file"] = _relative(env_files, folder)
    text, settings = first_scenario(stack, variable_settings(env, env_files), paths)
    options = [f" --env {word.partition('=')[0]}=…" for word in env or ()]
    return text.encode(), "".join((*options, *(f" --set {one}" for one in settings)))


def _relative(files: Sequence[Path], folder: Path) -> str | list[str]:
    paths = [os.path.relpath(file.parent.resolve() / file.name, folder.resolve()) for file in files]
    paths = [path if path.startswith("../") else f"./{path}" for path in paths]
    return paths[0] if len(paths) == 1 else paths
