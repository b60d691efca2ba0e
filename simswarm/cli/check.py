"""`simswarm check`: list all errors and warnings of scenario and stack files."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.exits import USAGE, InvalidUsage, handle_errors, refuse_options
from simswarm.cli.state import (
    PIPELINE_FORMATS,
    print_json,
    print_outcomes,
    print_result,
    print_text,
    put,
    state,
)
from simswarm.cli.variables import CLIENT, ENV, ENV_FILE, build_variable_overrides
from simswarm.quoting import quote
from simswarm.scenario.shipped import find_scenario
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.files.problems import Problem


@handle_errors
def check(
    files: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="FILE",
            help="Scenario or stack files. Comma-separated stack files (a.yml,b.yml) are merged.",
        ),
    ] = None,
    explain: Annotated[
        str | None,
        typer.Option(metavar="CODE", help="Explain an error or warning code, such as E110."),
    ] = None,
    schema: Annotated[
        bool, typer.Option("--schema", help="Print the JSON Schema of scenario files, for editors.")
    ] = False,
    env: ENV = None,
    env_file: ENV_FILE = None,
    client: CLIENT = None,
) -> None:
    """Validate scenario and stack files, and list errors and warnings.

    Example:
        simswarm check scenario.yaml stack.yml
        simswarm check --explain E110
    """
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
        print_json(json_schema())
        return
    if explain is not None:
        refuse_options("--explain describes an error code and checks no files", file_options)
        _print_code_explanation(explain)
        return
    if not files:
        raise InvalidUsage("expected at least one file: simswarm check FILE…")
    settings = build_variable_overrides(env, env_file)
    if client is not None:
        settings["cluster.client"] = client
    problems_by_file = {file: _find_problems(file, settings) for file in files}
    errors = sum(problem.is_error for problems in problems_by_file.values() for problem in problems)
    if state.format in PIPELINE_FORMATS:
        _print_problems_for_ci(problems_by_file)
    else:
        print_result(
            _encode_report(problems_by_file, errors), lambda: _print_problems(problems_by_file)
        )
    if errors:
        raise typer.Exit(USAGE)


def _find_problems(file: str, settings: dict[str, Any]) -> list[Problem]:
    _, equals, files = file.partition("=")
    if equals and not os.path.exists(file) and os.path.isfile(files.partition(",")[0]):
        raise InvalidUsage(f"check takes files without a stack name: simswarm check {quote(files)}")
    path = find_scenario(file)
    if "," in file and not path.exists():
        from simswarm.scenario.loading.load import check_merged_stacks

        return check_merged_stacks(list(map(Path, file.split(","))), settings)
    from simswarm.scenario.loading.load import check as scenario_problems
    from simswarm.scenario.loading.load import read_scenario

    reading, _ = read_scenario(path, settings)
    if reading is not None and reading.scenario.hunt is not None:
        from simswarm.hunt.planfile import check as hunt_problems

        return hunt_problems(path, settings)
    return scenario_problems(path, settings)


def _print_problems(problems_by_file: dict[str, list[Problem]]) -> None:
    for file, problems in problems_by_file.items():
        for problem in problems:
            put(*problem.text().splitlines())
        errors = sum(problem.is_error for problem in problems)
        warnings = len(problems) - errors
        if not problems:
            put(f"{file}: OK")
        elif not state.quiet:
            put(f"{file}: {plural(errors, 'error')}, {plural(warnings, 'warning')}")


def _print_problems_for_ci(problems_by_file: dict[str, list[Problem]]) -> None:
    from simswarm.report.pipeline import CiOutcome, problem_to_outcome

    outcomes = [
        outcome
        for file, problems in problems_by_file.items()
        for outcome in [*map(problem_to_outcome, problems)] or [CiOutcome(file, "passed")]
    ]
    print_outcomes("simswarm check", outcomes)


def _encode_report(problems_by_file: dict[str, list[Problem]], errors: int) -> dict[str, Any]:
    problems = [problem for per_file in problems_by_file.values() for problem in per_file]
    return {
        "files": list(problems_by_file),
        "errors": errors,
        "warnings": len(problems) - errors,
        "problems": [problem.to_json() for problem in problems],
    }


def _print_code_explanation(code: str) -> None:
    from simswarm.scenario.text.codes import explain_code

    text = explain_code(code)
    if text is None:
        raise InvalidUsage(f"unknown error code {code}; expected a code such as E110")
    print_result(
        {"code": code.upper(), "text": text}, lambda: print_text(f"{code.upper()}: {text}")
    )
