"""Run `simswarm` at the prompt. Only the browser may do so, because it has no real files.

Invariant: no file of the user is executed as Python. The build leaves out the loader of
`--strategy`, the user's directories aren't on `sys.path`, and no output can replace a module.
"""

import os
import sys
from collections.abc import Sequence
from contextlib import chdir, redirect_stderr, redirect_stdout
from io import StringIO
from pathlib import Path
from typing import NamedTuple

from simswarm.play.program import USAGE, CommandError
from simswarm.play.shell import HOME
from simswarm.swarm.base.errors import Unsupported

_COMMANDS = ("init", "check", "run", "view", "replay")
_HELP = """\
On this page, simswarm has five commands. They use the page's files, and leave its swarm alone.

  simswarm init STACK     create a scenario from a stack file; paste yours into the Files tab
  simswarm check FILE     validate a scenario or a stack file
  simswarm run FILE       simulate a scenario, such as outage.yaml, and show what happened
  simswarm view last      show a saved run in the viewer
  simswarm replay last    reproduce a run

Each of them accepts --help. The other commands need an installation.
"""
_MISSING_OPTIONS = {
    "init": ("--from-swarm",),
    "run": ("--strategy", "--verify", "--predict"),
    "view": ("--strategy",),
    "replay": ("--strategy",),
}
"""The options that need Docker, the user's Python, a second process or a terminal."""
_REPORT_WIDTH = 120
"""The columns of the prompt on a laptop. The page would scroll a longer row sideways."""
_LIMIT = "not available in the browser: {}; install simswarm to use it"


class CommandResult(NamedTuple):
    """The exit status and the output of a call of `simswarm`."""

    status: int
    output: str = ""
    errors: str = ""
    viewer_html: str = ""
    """The viewer's page of the run that should be displayed, if any."""


class _MissingModules:
    """The last finder of modules, which explains why a part of simswarm isn't there."""

    @staticmethod
    def find_spec(name: str, *_: object) -> None:
        if name.startswith("simswarm.hunt."):
            raise Unsupported(_LIMIT.format("a scenario with x-hunt or x-mutant"))


def run_command_line(root: Path, directory: str, arguments: Sequence[str]) -> CommandResult:
    """Run `simswarm` with some arguments.

    Args:
        root: The directory of Pyodide's file system that is `/` at the prompt.
        directory: The prompt's working directory.
        arguments: The words after `simswarm`.

    Raises:
        CommandError: The browser lacks the command or one of its options.
    """
    _prepare_python(root)
    from simswarm.cli.app import run
    from simswarm.cli.state import state

    command = find_command(arguments)
    if command == "help" or (command is None and "--version" not in arguments):
        return CommandResult(0, _HELP)
    if command not in (None, *_COMMANDS):
        raise CommandError(f"simswarm: there is no command '{command}' here\n{_HELP}", USAGE)
    state.is_in_browser = True
    output, errors = StringIO(), StringIO()
    with chdir(f"{root}{directory}"), redirect_stdout(output), redirect_stderr(errors):
        for word in arguments:
            _check_argument(root, command or "", word)
        # The output appears only at the end, when a line of progress would be of no use.
        status = run(["--no-progress", *arguments])
    printed, warned = (stream.getvalue().replace(str(root), "") for stream in (output, errors))
    return CommandResult(status, printed, warned, state.viewer_html)


def _prepare_python(root: Path) -> None:
    if _MissingModules in sys.meta_path:
        return
    sys.meta_path.append(_MissingModules)
    # With the working directory on the path, a file such as `typer.py` would be imported.
    sys.path[:] = [entry for entry in sys.path if entry.startswith("/lib/")]
    os.environ["COLUMNS"] = str(_REPORT_WIDTH)
    Path(HOME).symlink_to(f"{root}{HOME}")  # for paths such as ~/stack.yml


def find_command(words: Sequence[str]) -> str | None:
    """Return the first word that is neither a global flag nor its value."""
    for previous, word in zip(["", *words], words, strict=False):
        if not word.startswith("-") and previous != "--format":
            return word
    return None


def _check_argument(root: Path, command: str, word: str) -> None:
    """Refuse a missing option, and a path that leads to the files of Python itself."""
    option, _, value = word.partition("=") if word.startswith("--") else ("", "", "")
    if option in _MISSING_OPTIONS.get(command, ()):
        raise CommandError(f"simswarm: {_LIMIT.format(f'{command} {option}')}", USAGE)
    for path in (word, value):
        if not Path(path).resolve().is_relative_to(root):
            raise CommandError(f"simswarm: can't use {path}; choose a path below {HOME}", USAGE)
