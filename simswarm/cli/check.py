"""`simswarm check`: list all errors and warnings of scenario and stack files."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.exits import USAGE, InvalidUsage, guarded, refuse_options
from simswarm.cli.state import (
    PIPELINE_FORMATS,
    put,
    put_json,
    put_outcomes,
    put_result,
    put_text,
    state,
)
from simswarm.cli.variables import CLIENT, ENV, ENV_FILE, variable_settings
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.files.problems import Problem


@guarded
def check(
    files: Annotated[
        list[str] | None, typer.Argument(help="Scenario or stack files; a.yml,b.yml are merged.")
    ] = None,
    explain: Annotated[str | None, typer.Option(help="What a code means, such as E110.")] = None,
    schema: Annotated[
        bool, typer.Option("--schema", help="Print the JSON Schema of scenario files, for editors.")
    ] = False,
    env: ENV = None,
    env_file: ENV_FILE = None,
    client: CLIENT = None,
) -> None:
    """Validate scenario and stack files; list errors and warnings."""
    file_options = {
        **dict.fromkeys(files or (), True),
        "--env": bool(env),
        "--env-file": bool(env_file),
        "--client": client,
        f"--format {state.format}": state.format in PIPELINE_FORMATS,
    }
    if schema:
        from simswarm.scenario.loading.schema import json_schema

        refuse_options("--schema only prints the schema", file_options | {"--explain": explain})
        put_json(json_schema())
        return
    if explain is not None:
        refuse_options("--explain only explains a code", file_options)
        _explain(explain)
        return
    if not files:
        raise InvalidUsage("which file? simswarm check FILE…")
    given = variable_settings(env, env_file)
    if client is not None:
        given["cluster.client"] = client
    found = {file: _problems(file, given) for file in files}
    errors = sum(problem.is_error for problems in found.values() for problem in problems)
    if state.format in PIPELINE_FORMATS:
        _put_for_pipeline(found)
    else:
        put_result(_report(found, errors), lambda: _print(found))
    if errors:
        raise typer.Exit(USAGE)


def _problems(file: str, settings: dict[str, Any]) -> list[Problem]:
    from simswarm.scenario.shipped import find_scenario

    path = find_scenario(file)
    if "," in file and not path.exists():
        from simswarm.scenario.loading.load import check_merged

        return check_merged(list(map(Path, file.split(","))), settings)
    from simswarm.scenario.loading.load import check as scenario_problems
    from simswarm.scenario.loading.load import read

    reading, _ = read(path, settings)
    if reading is not None and reading.scenario.hunt is not None:
        from simswarm.hunt.planfile import check as hunt_problems

        return hunt_problems(path)
    return scenario_problems(path, settings)


def _print(found: dict[str, list[Problem]]) -> None:
    for file, problems in found.items():
        for problem in problems:
            put(*problem.text().splitlines())
        errors = sum(problem.is_error for problem in problems)
        warnings = len(problems) - errors
        if not problems:
            put(f"{file}: fine")
        elif not state.quiet:
            put(f"{file}: {plural(errors, 'error')}, {plural(warnings, 'warning')}")


def _put_for_pipeline(found: dict[str, list[Problem]]) -> None:
    from simswarm.report.pipeline import Outcome, of_problem

    outcomes = [
        outcome
        for file, problems in found.items()
        for outcome in [*map(of_problem, problems)] or [Outcome(file, "passed")]
    ]
    put_outcomes("simswarm check", outcomes)


def _report(found: dict[str, list[Problem]], errors: int) -> dict[str, Any]:
    problems = [problem for per_file in found.values() for problem in per_file]
    return {
        "files": list(found),
        "errors": errors,
        "warnings": len(problems) - errors,
        "problems": [problem.to_json() for problem in problems],
    }


def _explain(code: str) -> None:
    from simswarm.scenario.text.codes import explain

    text = explain(code)
    if text is None:
        raise InvalidUsage(f"there is no code {code}")
    put_result({"code": code.upper(), "text": text}, lambda: put_text(f"{code.upper()}: {text}"))
