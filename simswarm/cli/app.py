"""All commands, and the flags that every one of them takes.

Global flags may stand anywhere on the command line: `simswarm run x.yaml --format json`.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from itertools import pairwise
from pkgutil import resolve_name
from typing import Annotated, Any

import typer
from typer.core import TyperGroup
from typer.main import get_command

from simswarm.cli import exits
from simswarm.cli.state import FORMATS, PIPELINE_FORMATS, Format, state, warn
from simswarm.scenario.shipped import shipped_scenarios

GROUPS = {
    "Your stack": {
        "audit": "audit:audit",
        "plan": "plan:plan",
        "init": "init:init",
        "check": "check:check",
    },
    "One run": {
        "demo": "demo:demo",
        "run": "run:run",
        "replay": "replay:replay",
        "view": "view:view",
        "explain": "explain:explain",
        "trace": "trace:trace",
        "diff": "diff:diff",
    },
    "Many runs": {
        "sweep": "sweep:sweep",
        "plot": "plot:plot",
        "sensitivity": "sensitivity:sensitivity",
        "hunt": "hunt:hunt",
        "shrink": "shrink:shrink",
        "lab": "lab:app",
    },
    "With Docker": {
        "validate": "validate:validate",
        "live": "live:app",
        "serve": "serve:serve",
        "doctor": "about:doctor",
    },
}
"""The sections of `--help`."""
COMMANDS = {name: home for group in GROUPS.values() for name, home in group.items()}
"""The module in this package and the function, or group of functions, of each command."""
_SUGGESTIONS = {
    "compare": "'simswarm validate SCENARIO --bundle BUNDLE' for a real run, "
    "or 'simswarm diff A B' for two simulated runs",
    "calibrate": "'simswarm validate SCENARIO --calibrate FILE'",
    "export": "'simswarm trace BUNDLE --tla DIR'",
    "tla": "'simswarm trace BUNDLE --tla DIR'",
    "schema": "'simswarm check --schema'",
}
"""Tasks that are options. For these words, the most similar command would be a misleading hint."""


def _load(name: str) -> Callable[..., None] | typer.Typer:
    command: Callable[..., None] | typer.Typer = resolve_name(f"simswarm.cli.{COMMANDS[name]}")
    return command


class _Commands(TyperGroup):
    """Imports and builds only the command that is called, because all of them take long."""

    def __init__(self, **attributes: Any) -> None:
        super().__init__(**attributes)
        names: Any = dict.fromkeys(COMMANDS)
        self.commands = names  # after a typo, typer suggests one of these

    def list_commands(self, ctx: Any) -> list[str]:
        return list(COMMANDS)

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        if cmd_name not in COMMANDS:
            return None
        found = _load(cmd_name)
        if isinstance(found, typer.Typer):
            return get_command(found)
        alone = typer.Typer(add_completion=False, rich_markup_mode=None)
        alone.command(cmd_name)(found)
        return get_command(alone)

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        if args[0] in _SUGGESTIONS and not ctx.resilient_parsing:
            ctx.fail(f"No such command '{args[0]}'. Use {_SUGGESTIONS[args[0]]}.")
        return super().resolve_command(ctx, args)

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        width = max(map(len, COMMANDS))
        for title, names in GROUPS.items():
            with formatter.section(title):
                formatter.write_dl([(name.ljust(width), _summary(_load(name))) for name in names])


def _summary(command: Callable[..., None] | typer.Typer) -> str:
    """Return the first paragraph of a command's help, on one line."""
    text = command.info.help if isinstance(command, typer.Typer) else command.__doc__
    return " ".join(str(text).partition("\n\n")[0].split())


app = typer.Typer(
    name="simswarm",
    cls=_Commands,
    no_args_is_help=True,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,  # loading rich takes longer than the rest of the help
    context_settings={"help_option_names": ["-h", "--help"]},
    help="A deterministic simulator of Docker Swarm mode on its real control-plane logic.",
    epilog="Global flags may stand anywhere. Exit codes: 0 held, 1 failed, 2 bad usage or file, "
    "3 undecided, 4 bug in simswarm, 5 not deterministic, 6 live refused, 130 interrupted.",
)


def _version(wanted: bool) -> None:
    if wanted:
        from simswarm.cli.about import print_version

        print_version()
        raise typer.Exit


@app.callback()
def flags(
    context: typer.Context,
    format: Annotated[
        Format,
        typer.Option("--format", help="What goes to stdout; junit and github: audit, run, check."),
    ] = "text",
    quiet: Annotated[bool, typer.Option("-q", "--quiet", help="Only results and errors.")] = False,
    verbose: Annotated[bool, typer.Option("-v", "--verbose", help="Say more.")] = False,
    no_progress: Annotated[bool, typer.Option("--no-progress", help="No progress bar.")] = False,
    version: Annotated[
        bool,
        typer.Option("--version", is_eager=True, callback=_version, help="Print the version."),
    ] = False,
) -> None:
    """Take the global flags."""
    if format in PIPELINE_FORMATS and context.invoked_subcommand not in ("audit", "run", "check"):
        raise typer.BadParameter(f"{format} is for audit, run and check", param_hint="--format")
    state.format = format
    state.quiet = quiet
    state.verbose = verbose
    state.progress = not no_progress


_SWITCHES = ("-q", "--quiet", "-v", "--verbose", "--no-progress")
_TAKES_VALUE = ("--with",)
"""Options whose value may look like a flag of ours."""
_TAKES_PATH = ("--env-file", "--out", "--trace")
"""Options of `run` whose value may look like its scenario."""


def global_flags_first(words: Sequence[str]) -> list[str]:
    """Move the global flags of a command line to the front, wherever they are."""
    front: list[str] = []
    rest: list[str] = []
    index = 0
    while index < len(words):
        word = words[index]
        if word == "--":
            rest += words[index:]
            break
        if word in _SWITCHES or word.startswith("--format="):
            front.append(word)
        elif word == "--format" or word in _TAKES_VALUE:
            (front if word == "--format" else rest).extend(words[index : index + 2])
            index += 1
        else:
            rest.append(word)
        index += 1
    return front + rest


def _format(words: Sequence[str]) -> Format:
    """Return the output format that a command line asks for, even if the rest of it is wrong."""
    found: Format = "text"
    for before, word in pairwise(["", *words]):
        for format in FORMATS:
            if word == f"--format={format}" or (before, word) == ("--format", format):
                found = format
    return found


def _acknowledge(words: Sequence[str]) -> None:
    """Answer `run FILE` at once: the imports that it needs take about a second."""
    command = next((word for word in words if word in COMMANDS), None)
    if command != "run" or not {"-q", "--quiet", "-h", "--help"}.isdisjoint(words):
        return
    for before, word in pairwise(words[words.index("run") :]):
        if before not in _TAKES_PATH and (os.path.isfile(word) or word in shipped_scenarios()):
            warn(f"reading {word}")
            return


def run(words: Sequence[str]) -> int:
    """Run a command line and return its exit code."""
    if not __debug__:
        warn("simswarm checks itself while it runs: start Python without -O")
        return exits.USAGE
    state.reset()
    first = global_flags_first(words)
    # set first, so that usage errors are printed in this format too
    state.format = _format(first)
    state.saves_to_stdout = any(word.endswith(("/dev/stdout", "/dev/fd/1")) for word in words)
    if state.owns_process:
        _acknowledge(first)
    try:
        app(first, prog_name="simswarm")
    except SystemExit as end:
        code = end.code if isinstance(end.code, int) else exits.USAGE
    else:
        code = exits.OK
    if code == exits.USAGE:
        # typer has printed the reason to stderr
        exits.put_failure(code, "bad usage")
    return code
