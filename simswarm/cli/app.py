"""Defines the list of commands and the global flags.

Global flags may appear anywhere on the command line: `simswarm run x.yaml --format json`.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Sequence
from itertools import islice, pairwise
from pkgutil import resolve_name
from typing import Annotated, Any

import typer
from typer.core import TyperGroup
from typer.main import get_command

from simswarm.cli import exits
from simswarm.cli.help import Command
from simswarm.cli.state import FORMATS, PIPELINE_FORMATS, Format, put, state, warn
from simswarm.scenario.shipped import list_shipped_scenarios

GROUPS = {
    "Replay a failure": {
        "demo": "demo:demo",
        "init": "init:init",
        "check": "check:check",
        "run": "run:run",
        "replay": "replay:replay",
        "view": "view:view",
        "explain": "explain:explain",
        "trace": "trace:trace",
        "diff": "diff:diff",
    },
    "Property-based testing": {
        "hunt": "hunt:hunt",
        "shrink": "shrink:shrink",
    },
    "Plot convergence": {
        "sweep": "sweep:sweep",
        "plot": "plot:plot",
    },
    "Teaching": {
        "play": "play:play",
        "serve": "serve:serve",
    },
    "Live backend": {
        "live": "live:app",
        "validate": "validate:validate",
        "doctor": "about:doctor",
    },
    "Extras": {
        "audit": "audit:audit",
        "lab": "lab:app",
    },
}
"""The sections of `--help`: the five main uses, and then the extras."""
COMMANDS = {name: target for group in GROUPS.values() for name, target in group.items()}
"""The module in this package and the function, or group of functions, of each command."""


def _load_command(name: str) -> Callable[..., None] | typer.Typer:
    command: Callable[..., None] | typer.Typer = resolve_name(f"simswarm.cli.{COMMANDS[name]}")
    return command


class _LazyCommandGroup(TyperGroup):
    """A command group that imports only the invoked command, to keep start-up fast."""

    def __init__(self, **attributes: Any) -> None:
        super().__init__(**attributes)
        names: Any = dict.fromkeys(COMMANDS)
        self.commands = names  # after a typo, typer suggests one of these

    def list_commands(self, ctx: Any) -> list[str]:
        return list(COMMANDS)

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        if cmd_name not in COMMANDS:
            return None
        command = _load_command(cmd_name)
        if isinstance(command, typer.Typer):
            return get_command(command)
        single_app = typer.Typer(add_completion=False, rich_markup_mode=None)
        single_app.command(cmd_name, cls=Command)(command)
        return get_command(single_app)

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        width = max(map(len, COMMANDS))
        for title, names in GROUPS.items():
            with formatter.section(title):
                formatter.write_dl(
                    [(name.ljust(width), _get_summary(_load_command(name))) for name in names]
                )


def _get_summary(command: Callable[..., None] | typer.Typer) -> str:
    """Return the first paragraph of a command's help, on one line."""
    text = command.info.help if isinstance(command, typer.Typer) else command.__doc__
    return " ".join(str(text).partition("\n\n")[0].split())


app = typer.Typer(
    name="simswarm",
    cls=_LazyCommandGroup,
    no_args_is_help=True,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,  # loading rich takes longer than the rest of the help
    context_settings={"help_option_names": ["-h", "--help"]},
    help="A deterministic simulator of Docker Swarm mode with a working reimplementation of its "
    "control plane.",
    epilog="\b\nExample:\n  simswarm demo\n  simswarm run leader-crash\n\n"
    "The options above are global, and may appear anywhere on the command line.\n\n"
    "Exit codes: 0 passed, 1 failed, 2 invalid usage or file, 3 undecided, 4 bug in simswarm, "
    "5 not deterministic, 6 live run refused, 130 interrupted.",
)


def _print_version_and_exit(is_requested: bool) -> None:
    if is_requested:
        from simswarm import __version__
        from simswarm.swarm.base.model_version import MODEL_VERSION

        put(f"simswarm {__version__} (model version {MODEL_VERSION})")
        raise typer.Exit


@app.callback()
def flags(
    context: typer.Context,
    format: Annotated[
        Format,
        typer.Option(
            "--format",
            metavar="FORMAT",
            help="Output format: text, json or ndjson. audit, run, sweep and check also support "
            "junit and github.",
        ),
    ] = "text",
    quiet: Annotated[
        bool, typer.Option("-q", "--quiet", help="Print only results and errors.")
    ] = False,
    verbose: Annotated[
        bool,
        typer.Option(
            "-v", "--verbose", help="Print more details, such as all assumptions and invariants."
        ),
    ] = False,
    no_progress: Annotated[
        bool, typer.Option("--no-progress", help="Don't show a progress bar.")
    ] = False,
    version: Annotated[
        bool,
        typer.Option(
            "--version",
            is_eager=True,
            callback=_print_version_and_exit,
            help="Print the version and exit.",
        ),
    ] = False,
) -> None:
    """Store the global flags in `state`."""
    supports_ci = context.invoked_subcommand in ("audit", "run", "sweep", "check")
    if format in PIPELINE_FORMATS and not supports_ci:
        raise typer.BadParameter(
            f"{format} is supported only by audit, run, sweep and check", param_hint="--format"
        )
    state.format = format
    state.quiet = quiet
    state.verbose = verbose
    state.progress = not no_progress


_SWITCHES = ("-q", "--quiet", "-v", "--verbose", "--no-progress")
_TAKES_VALUE = ("--with",)
"""Options whose value may look like a global flag."""
_TAKES_PATH = ("--env-file", "--out", "--trace")
"""Options of `run` whose value could be mistaken for the scenario argument."""


def move_global_flags_first(arguments: Sequence[str]) -> list[str]:
    """Return the command line with its global flags moved to the front."""
    front: list[str] = []
    rest: list[str] = []
    words = iter(arguments)
    for word in words:
        if word == "--":
            rest += [word, *words]
        elif word in _SWITCHES or word.startswith("--format="):
            front.append(word)
        elif word == "--format":
            front += [word, *islice(words, 1)]
        elif word in _TAKES_VALUE:
            rest += [word, *islice(words, 1)]
        else:
            rest.append(word)
    return front + rest


def _find_output_format(arguments: Sequence[str]) -> Format:
    """Return the requested output format, even if the rest of the command line is invalid."""
    requested: Format = "text"
    for previous, word in pairwise(["", *arguments]):
        for format in FORMATS:
            if word == f"--format={format}" or (previous, word) == ("--format", format):
                requested = format
    return requested


def _print_run_startup_notice(arguments: Sequence[str]) -> None:
    """Print immediate feedback for `run FILE`, whose imports take about a second."""
    command = next((word for word in arguments if word in COMMANDS), None)
    if command != "run" or not {"-q", "--quiet", "-h", "--help"}.isdisjoint(arguments):
        return
    for before, word in pairwise(arguments[arguments.index("run") :]):
        if before not in _TAKES_PATH and (os.path.isfile(word) or word in list_shipped_scenarios()):
            warn(f"reading {word}")
            return


def run(command_line: Sequence[str]) -> int:
    """Run a command line and return its exit code."""
    if not __debug__:
        warn("simswarm relies on assertions for its checks: start Python without -O")
        return exits.USAGE
    state.reset()
    arguments = move_global_flags_first(command_line)
    # set first, so that usage errors are printed in this format too
    state.format = _find_output_format(arguments)
    state.saves_to_stdout = any(
        word.endswith(("/dev/stdout", "/dev/fd/1")) for word in command_line
    )
    if state.owns_process and sys.stdout.isatty() and sys.stderr.isatty():
        _print_run_startup_notice(arguments)
    try:
        app(arguments, prog_name="simswarm")
    except SystemExit as end:
        code = end.code if isinstance(end.code, int) else exits.USAGE
    else:
        code = exits.OK
    if code == exits.USAGE:
        # typer has printed the reason to stderr
        exits.print_failure(code, "bad usage")
    return code
