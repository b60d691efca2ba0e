"""`--env` and `--env-file`: variables of stack files from the command line.

They are settings of the scenario's `env`, and come before the file's own.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Annotated, Any

import typer

from simswarm.cli.exits import InvalidUsage

ENV = Annotated[
    list[str] | None,
    typer.Option("--env", help="NAME=VALUE, a variable of stack files; NAME: as it is here."),
]
ENV_FILE = Annotated[
    list[Path] | None, typer.Option("--env-file", help="A file of such variables, one a line.")
]
_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]*")


def variables(given: Sequence[str] | None, files: Sequence[Path] | None) -> dict[str, str]:
    """Return the variables that the options name; later ones count, and `--env` before files."""
    return {one.text: one.value for one in variable_settings(given, files).values()}


def variable_settings(given: Sequence[str] | None, files: Sequence[Path] | None) -> dict[str, Any]:
    """Return the variables that the options name, as settings of a scenario."""
    from simswarm.scenario.model.environment import BadLine, parse_env_file
    from simswarm.scenario.text.files import Unreadable, file_text
    from simswarm.scenario.text.settings import FlagValue

    # an error message may quote a flag's text, so that is the name and never the value
    found: dict[str, FlagValue] = {}
    for file in files or ():
        try:
            for name, value in parse_env_file(file_text(file)).items():
                found[name] = FlagValue(value, "--env", name, str(file))
        except Unreadable as error:
            raise InvalidUsage(f"--env-file: {error.reason}") from None
        except BadLine as error:
            raise InvalidUsage(f"--env-file {file}: {error}") from None
    for word in given or ():
        name, equals, value = word.partition("=")
        if _NAME.fullmatch(name) is None:
            raise InvalidUsage(f"--env: '{name}' is no name of a variable; say NAME=VALUE, or NAME")
        if not equals and name not in os.environ:
            raise InvalidUsage(f"--env {name}: there is no such variable here; say {name}=VALUE")
        found[name] = FlagValue(value if equals else os.environ[name], "--env", name)
    return {f'env["{name}"]': one for name, one in found.items()}


def without_secrets(
    settings: Iterable[str] | None, given: Iterable[str] | None
) -> tuple[list[str], list[str]]:
    """Return the options `--set` and `--env` as they may be shown and kept.

    Of a secret only the name is left, as `--env NAME`: the shell must have its value.
    """
    from simswarm.scenario.model.environment import is_secret
    from simswarm.scenario.text.settings import steps

    harmless, shown = [], []
    for word in settings or ():
        path, _, value = word.partition("=")
        top, *below = steps(path)
        if top == "env" and below and is_secret(below[0], value):
            shown.append(below[0])
        elif top == "env" and not below:
            rest, names = _split_secrets(word)
            harmless.append(rest)
            shown += names
        else:
            harmless.append(word)
    for word in given or ():
        name, _, value = word.partition("=")
        shown.append(name if is_secret(name, value) else word)
    return harmless, shown


def _split_secrets(word: str) -> tuple[str, list[str]]:
    """Return the setting `env={…}` without its secrets, and their names."""
    from simswarm.scenario.grammar.forms import text_of
    from simswarm.scenario.model.environment import is_secret
    from simswarm.scenario.text.settings import parse_setting

    path, data = parse_setting(word)
    if not isinstance(data, dict):
        return word, []
    # a float would lose its spelling: 1.10
    data = {name: text_of(one) if isinstance(one, float) else one for name, one in data.items()}
    names = [name for name, one in data.items() if is_secret(str(name), str(one))]
    rest = {name: one for name, one in data.items() if name not in names}
    return (f"{path}={json.dumps(rest)}" if names else word), names


def _version(text: str | None) -> str | None:
    if text is not None and not re.fullmatch(r"\d{1,4}(\.\d{1,4}){0,2}", text):
        raise typer.BadParameter(f"'{text}' is no version of docker, such as 20.10 or 28")
    return text


CLIENT = Annotated[
    str | None,
    typer.Option(callback=_version, help="The docker client that reads stack files: 20.10 or 28."),
]
