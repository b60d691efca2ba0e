"""Parses `--env` and `--env-file`, which set the variables that are interpolated into stack files.

The variables become overrides of the scenario's `env`, and take precedence over its values.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterable, Sequence
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, NamedTuple

import typer

from simswarm.cli.exits import InvalidUsage
from simswarm.cli.state import warn

if TYPE_CHECKING:
    from simswarm.scenario.model import Scenario

ENV = Annotated[
    list[str] | None,
    typer.Option(
        "--env",
        metavar="NAME=VALUE",
        help="Set a variable for interpolation in stack files. NAME alone takes its value "
        "from your environment. Repeatable.",
    ),
]
ENV_FILE = Annotated[
    list[Path] | None,
    typer.Option(
        "--env-file",
        metavar="FILE",
        help="Read variables from this file, one NAME=VALUE per line. Repeatable.",
    ),
]
_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]*")


def build_variable_overrides(
    assignments: Sequence[str] | None, files: Sequence[Path] | None
) -> dict[str, Any]:
    """Return the variables of `--env` and `--env-file` as scenario overrides, keyed by path."""
    from simswarm.scenario.text.env_files import EnvFileSyntaxError, FileValue, parse_env_file
    from simswarm.scenario.text.files import UnreadableFileError, read_text_file
    from simswarm.scenario.text.settings import FlagValue

    lines = []
    for file in files or ():
        try:
            lines += [(file, line) for line in parse_env_file(read_text_file(file))]
        except UnreadableFileError as error:
            raise InvalidUsage(f"--env-file: {error.reason}") from None
        except EnvFileSyntaxError as error:
            raise InvalidUsage(f"--env-file {file}: {error}") from None
    in_file = FileValue(tuple(line for _, line in lines))
    # an error message may quote a flag's text, so that is the name and never the value
    values = {name: FlagValue(in_file, "--env", name, str(file)) for file, (name, _) in lines}
    for word in assignments or ():
        name, equals, value = word.partition("=")
        if _NAME.fullmatch(name) is None:
            raise InvalidUsage(
                f"--env: invalid variable name '{name}'; expected NAME=VALUE or NAME"
            )
        if not equals and name not in os.environ:
            raise InvalidUsage(f"--env {name}: not set in the environment; use {name}=VALUE")
        values[name] = FlagValue(value if equals else os.environ[name], "--env", name)
    return {f'env["{name}"]': flag_value for name, flag_value in values.items()}


class RedactedOverrides(NamedTuple):
    """The values of `--set`, `--env` and `--env-file` in a form that may be printed and stored."""

    settings: list[str]
    omitted_variables: list[str]
    """The names of the secret variables that were removed from `settings`."""
    variables: list[str]
    env_files: list[Path]


def redact_overrides(
    scenario: Scenario,
    set: Sequence[str] | None = None,
    env: Sequence[str] | None = None,
    env_files: Sequence[Path] | None = None,
) -> RedactedOverrides:
    """Remove the secrets from the options with which `scenario` was loaded."""
    settings, omitted = _redact_settings(set, scenario)
    variables = _redact_variables(env, scenario)
    return RedactedOverrides(settings, omitted, variables, list(env_files or ()))


def _redact_settings(
    settings: Iterable[str] | None, scenario: Scenario
) -> tuple[list[str], list[str]]:
    """Return the values of `--set` without secrets, and the names of the variables it omits.

    A secret variable is omitted, because `--env NAME` takes its value from the environment. Any
    other secret is replaced by its fingerprint, which gives the same simulation.
    """
    from simswarm.files.secret_values import is_secret
    from simswarm.scenario.loading.option_mask import mask_setting
    from simswarm.scenario.text.settings import split_path

    harmless = []
    omitted = []
    for word in settings or ():
        path, _, value = word.partition("=")
        top, *below = split_path(path)
        if top == "env" and below and is_secret(below[0], value):
            omitted.append(below[0])
        elif top == "env" and not below:
            rest, names = _split_secrets(word)
            harmless.append(rest)
            omitted += names
        else:
            harmless.append(mask_setting(word, scenario))
    return harmless, omitted


def _redact_variables(assignments: Iterable[str] | None, scenario: Scenario) -> list[str]:
    """Return the values of `--env` as `scenario` stores them; of a secret, only the name."""
    from simswarm.files.secret_values import is_secret
    from simswarm.scenario.loading.option_mask import mask_value

    words = []
    for word in assignments or ():
        name, equals, value = word.partition("=")
        stored = scenario.env.get(name)
        if not equals or is_secret(name, value) or (stored is not None and stored.sha256):
            words.append(name)
        elif stored is None:
            words.append(f"{name}={mask_value(('env', name), value, scenario)}")
        else:
            words.append(f"{name}={stored.value}")
    return words


def warn_of_unexported_variables(arguments: Sequence[str]) -> None:
    """Say what a printed command with these arguments needs, if the shell lacks its variables."""
    passed = (word for option, word in pairwise(arguments) if option == "--env")
    if names := [name for name in passed if "=" not in name and name not in os.environ]:
        warn(
            f"warning: printed commands leave out the value of {', '.join(names)}: "
            "export it before you run them, or add =VALUE"
        )


def _split_secrets(assignment: str) -> tuple[str, list[str]]:
    """Remove the secret variables from a `--set env={…}` argument.

    Return the remaining argument and the names of the removed variables.
    """
    from simswarm.files.secret_values import is_secret
    from simswarm.scenario.grammar.forms import get_source_text
    from simswarm.scenario.text.settings import parse_setting

    path, data = parse_setting(assignment)
    if not isinstance(data, dict):
        return assignment, []
    # a float would lose its spelling: 1.10
    data = {
        name: get_source_text(value) if isinstance(value, float) else value
        for name, value in data.items()
    }
    names = [name for name, value in data.items() if is_secret(str(name), str(value))]
    rest = {name: value for name, value in data.items() if name not in names}
    return (f"{path}={json.dumps(rest)}" if names else assignment), names


def _validate_client_version(text: str | None) -> str | None:
    if text is not None and not re.fullmatch(r"\d{1,4}(\.\d{1,4}){0,2}", text):
        raise typer.BadParameter(
            f"'{text}' is not a docker version; expected one such as 20.10 or 28"
        )
    return text


CLIENT = Annotated[
    str | None,
    typer.Option(
        callback=_validate_client_version,
        metavar="VERSION",
        help="Parse stack files like this version of the docker client: 20.10 or 28.",
    ),
]
