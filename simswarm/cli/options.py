"""Declares, parses and formats the options that several commands share."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.exits import InvalidUsage, as_usage_error
from simswarm.cli.variables import (
    RedactedOverrides,
    build_variable_overrides,
    warn_of_unexported_variables,
)
from simswarm.files.userfiles import check_outputs
from simswarm.quoting import format_path

if TYPE_CHECKING:
    from simswarm.scenario.loading.stack_arguments import StackArgument

FILE = Annotated[
    str, typer.Argument(metavar="FILE", help="A scenario file, or the name of a built-in scenario.")
]

SET = Annotated[
    list[str] | None,
    typer.Option(
        "--set",
        metavar="PATH=VALUE",
        help="Override a scenario setting, such as cluster.managers=5. Repeatable.",
    ),
]

SEED = Annotated[
    int | None,
    typer.Option(min=0, metavar="N", help="Use this random seed instead of the scenario's seed."),
]

PREDICT = Annotated[
    bool,
    typer.Option(
        "--predict", help="Pause before each key event, so that you can predict what happens next."
    ),
]

OUT = Annotated[
    Path | None, typer.Option(metavar="DIR", help="Save the run bundle in this directory.")
]

TRACE = Annotated[
    Path | None, typer.Option(metavar="FILE", help="Write the trace to this file, as NDJSON.")
]

JOBS = Annotated[
    int | None,
    typer.Option(
        "-j",
        "--jobs",
        min=1,
        metavar="N",
        help="The number of worker processes. Default: one per CPU core.",
    ),
]

EXECUTOR = Annotated[
    str,
    typer.Option(
        metavar="local|dask", help="Run on local processes, or on the workers of a Dask cluster."
    ),
]

SCHEDULER = Annotated[
    str | None,
    typer.Option(
        metavar="ADDRESS", help="The address of the Dask scheduler, such as tls://10.0.0.1:8786."
    ),
]

NO_OPTIONS: Mapping[str, object] = {}


def read_seeds(text: str, *, start: int = 1, is_limited: bool = True) -> range:
    """Parse `--seeds N` or `--seeds A..B`, with the arguments of `parse_seed_range`."""
    from simswarm.scenario.grammar.quantities import parse_seed_range

    with as_usage_error(ValueError, f"--seeds {text}: "):
        return parse_seed_range(text, start=start, is_limited=is_limited)


def build_overrides(
    set: list[str] | None, env: Sequence[str] | None, env_files: Sequence[Path] | None
) -> dict[str, Any]:
    """Return the scenario overrides from `--set`, `--env` and `--env-file`, keyed by path."""
    return parse_set_options(set or []) | build_variable_overrides(env, env_files)


def parse_set_options(assignments: list[str]) -> dict[str, Any]:
    """Parse the values of `--set` (`PATH=VALUE`) to a dict from path to value."""
    from simswarm.scenario.text.settings import SettingPathError, parse_setting

    values: dict[str, Any] = {}
    for word in assignments:
        try:
            path, value = parse_setting(word)
        except SettingPathError as error:
            raise InvalidUsage(f"--set: {error.message} ({error.hint})") from None
        values[path] = value
    return values


def parse_time_option(text: str, flag: str) -> int:
    """Parse the value of a command-line option that selects a time in a run."""
    if text.strip().startswith("-"):
        raise InvalidUsage(f"{flag} {text}: times before t = 0 can't be selected")
    return parse_duration_option(text, flag)


def parse_duration_option(text: str, flag: str) -> int:
    """Parse the value of a command-line option as a duration."""
    from simswarm.swarm.base.time import parse_duration

    if text.strip().startswith("-"):
        raise InvalidUsage(f"{flag} {text}: the value must not be negative")
    with as_usage_error(ValueError, f"{flag} {text}: "):
        return parse_duration(text)


def check_run_outputs(out: Path | None, trace: Path | None) -> None:
    """Reject `--out` and `--trace` paths that would overwrite an input file or the run's bundle."""
    from simswarm.runner.results.bundle import DEFAULT_FOLDER, SUFFIX

    if out is not None and out.suffix == SUFFIX and not out.is_dir():
        raise InvalidUsage(
            f"--out {out}: expected a directory, in which the bundle gets a generated name; "
            f"use --out {out.parent}"
        )
    if trace is not None and trace.is_dir():
        raise InvalidUsage(f"--trace {trace} is a directory; expected a file")
    check_outputs({"--trace": trace}, out or DEFAULT_FOLDER)
    # The bundle's name contains the digest, which is known only after the run.
    if trace is not None and trace.suffix == SUFFIX:
        raise InvalidUsage(f"--trace {trace}: {SUFFIX} is for bundles; use a name like run.ndjson")


def build_rerun_arguments(
    file: str, overrides: RedactedOverrides, others: Mapping[str, object] = NO_OPTIONS
) -> list[str]:
    """Return the arguments that repeat a run, and warn of the secret values that they lack."""
    options = {
        "--set": overrides.settings,
        "--env-file": overrides.env_files,
        "--env": [*overrides.omitted_variables, *overrides.variables],
        **others,
    }
    arguments = [format_path(file), *format_options(options)]
    warn_of_unexported_variables(arguments)
    return arguments


def format_variable_options(overrides: RedactedOverrides) -> list[str]:
    """Return the words that repeat `--env` and `--env-file`."""
    return format_options({"--env-file": overrides.env_files, "--env": overrides.variables})


def format_options(values: Mapping[str, object]) -> list[str]:
    """Return the command-line words for the options that are set. A list repeats its option."""
    words = []
    for option, value in values.items():
        if value is True:
            words.append(option)
        elif value:
            for item in value if isinstance(value, list) else [value]:
                words += [option, format_path(item) if isinstance(item, Path) else str(item)]
    return words


def parse_stack_argument(text: str) -> StackArgument:
    """Parse `[NAME=]FILE[,FILE...]`."""
    from simswarm.scenario.loading.stack_arguments import (
        STACK_NAME,
        StackArgument,
        split_file_list,
    )
    from simswarm.scenario.shipped import find_scenario

    if not text:  # such as an unset shell variable, which must not mean the current directory
        raise InvalidUsage("expected a stack file, but an argument is empty")
    if os.path.exists(path := find_scenario(text)):
        return StackArgument((path,))
    name, _, files = text.partition("=")
    if not (files and STACK_NAME.fullmatch(name)) or os.path.exists(text.partition(",")[0]):
        name = ""
        files = text
    return StackArgument(split_file_list(files), name)
