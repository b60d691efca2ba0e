"""The options, scenario loading and error handling that `live` and `validate` share."""

from __future__ import annotations

import functools
import os
from collections.abc import Callable
from typing import TYPE_CHECKING, Annotated, Any, Literal, ParamSpec

import typer

from simswarm.cli.exits import LIVE, InvalidUsage, handle_errors, print_error_and_exit
from simswarm.cli.state import state
from simswarm.cli.strategy import apply_strategy_option
from simswarm.swarm.base.errors import ScenarioError, SimswarmError, StrategyError, Unavailable

if TYPE_CHECKING:
    from simswarm.files.problems import Problem
    from simswarm.live.options import LiveOptions
    from simswarm.live.supervisor.state import StateFolder
    from simswarm.scenario.loading.reading import Reading
    from simswarm.scenario.model import Scenario

P = ParamSpec("P")

EngineName = Literal["docker", "none"]

SwarmName = Literal["simswarm", "docker"]

ON = Annotated[
    str,
    typer.Option(
        "--on",
        metavar="CONTEXTS",
        help="Run the nodes on these Docker contexts: A,B or A=ADDRESS,B. Default: the local "
        "engine.",
    ),
]

ALLOW_PRIVILEGES = Annotated[
    bool,
    typer.Option(
        "--allow-privileges",
        help="Grant containers the capabilities, sysctls and ulimits that their services request.",
    ),
]


def handle_live_errors(command: Callable[P, None]) -> Callable[P, None]:
    """Decorate a live command: exit with code 6 on swarm errors, and treat SIGTERM like Ctrl-C."""

    @handle_errors
    @functools.wraps(command)
    def run(*args: P.args, **kwargs: P.kwargs) -> None:
        from simswarm.worlds.live.interrupts import raise_on_first_interrupt_only

        try:
            if os.name != "posix":
                raise Unavailable("live swarms need Linux or macOS; on Windows, use WSL")
            with raise_on_first_interrupt_only():
                command(*args, **kwargs)
        except (ScenarioError, StrategyError):
            raise
        except SimswarmError as error:
            print_error_and_exit(LIVE, f"refused: {error.message}")

    return run


def build_live_options(
    swarm: SwarmName, engine: EngineName, on: str, *, allow_privileges: bool = False
) -> LiveOptions:
    """Build the options of a live swarm from the command-line values.

    Raises:
        InvalidUsage: The values contradict each other.
    """
    from simswarm.live.options import LiveOptions

    contexts = tuple(name.strip() for name in on.split(",") if name.strip())
    if engine == "none" and (contexts or swarm == "docker"):
        raise InvalidUsage("--on and --swarm docker need a container engine; remove --engine none")
    return LiveOptions(swarm, engine, contexts, allow_privileges)


def check_before_run(
    file: str,
    settings: dict[str, Any],
    options: LiveOptions,
    folder: StateFolder | None = None,
    strategy: str | None = None,
) -> tuple[Scenario, list[Problem]]:
    """Load a scenario, and check that a live swarm can run it and can use its images.

    If a swarm is running in `folder`, the images are checked for its machines. `strategy` is the
    argument of `--strategy`.

    Raises:
        ScenarioErrors: The scenario is invalid, or uses unsupported features.
    """
    from simswarm.live.preflight import check_scenario

    reading = read_live_scenario(file, settings, strategy)
    return reading.scenario, check_scenario(reading, options, folder)


def read_live_scenario(file: str, settings: dict[str, Any], strategy: str | None = None) -> Reading:
    """Read and validate a scenario, keeping the secret values that real containers need."""
    from simswarm.runner.support import require_supported_scenario
    from simswarm.scenario.loading.load import read_scenario, require_valid
    from simswarm.scenario.shipped import find_scenario
    from simswarm.scenario.text.files import NamedFiles

    source = find_scenario(file)
    named = NamedFiles.for_source(source, key=state.secret_key)
    found, problems = read_scenario(source, settings, keep_secrets=True, named=named)
    if any(problem.is_error for problem in problems):
        # These errors may quote real values, unlike those that a simulation reports.
        require_valid(*read_scenario(source, settings))
    reading = require_valid(found, problems)
    reading = reading._replace(scenario=apply_strategy_option(reading.scenario, strategy))
    require_supported_scenario(reading.scenario)
    return reading
