"""The options, scenario loading and error handling that `live` and `validate` share."""

from __future__ import annotations

import functools
import os
from collections.abc import Callable
from typing import TYPE_CHECKING, Annotated, Any, Literal, ParamSpec

import typer

from simswarm.cli.exits import LIVE, InvalidUsage, handle_errors, print_failure
from simswarm.cli.state import (
    split_message,
    warn,
)
from simswarm.cli.strategy import apply_strategy_option
from simswarm.extras import MissingExtra, needed_by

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
        from simswarm.swarm.base.errors import (
            ScenarioError,
            SimswarmError,
            StrategyError,
            Unavailable,
        )
        from simswarm.worlds.live.interrupts import raise_on_first_interrupt_only

        try:
            if os.name != "posix":
                raise Unavailable("live swarms need Linux or macOS; on Windows, use WSL")
            with raise_on_first_interrupt_only():
                command(*args, **kwargs)
        except (ScenarioError, StrategyError):
            raise
        except SimswarmError as error:
            message = f"refused: {error.message}"
            warn(*split_message(message))
            print_failure(LIVE, message)
            raise typer.Exit(LIVE) from None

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
    from simswarm.live.docker_swarm.ipvs import check_without_ipvs
    from simswarm.live.support import check_live_support

    reading = read_live_scenario(file, settings, strategy)
    has_image = make_image_lookup(reading.scenario, options, folder)
    scenario = reading.scenario
    problems = check_live_support(reading, options, has_image)
    if options.kind != "docker" or any(problem.is_error for problem in problems):
        return scenario, problems
    # Probing the machines starts containers, so it is done only if the answer matters.
    if any(check_without_ipvs(scenario)) and check_backend(scenario, options)["lacks_ipvs"]:
        problems = check_live_support(reading, options, has_image, lacks_ipvs=True)
    return scenario, problems


def read_live_scenario(file: str, settings: dict[str, Any], strategy: str | None = None) -> Reading:
    """Read and validate a scenario, keeping the secret values that real containers need."""
    from simswarm.runner.support import require_supported_scenario
    from simswarm.scenario.loading.load import read_scenario, require_valid
    from simswarm.scenario.shipped import find_scenario

    source = find_scenario(file)
    found, problems = read_scenario(source, settings, keep_secrets=True)
    if any(problem.is_error for problem in problems):
        # These errors may quote real values, unlike those that a simulation reports.
        require_valid(*read_scenario(source, settings))
    reading = require_valid(found, problems)
    reading = reading._replace(scenario=apply_strategy_option(reading.scenario, strategy))
    require_supported_scenario(reading.scenario)
    return reading


def check_backend(scenario: Scenario, options: LiveOptions) -> dict[str, Any]:
    """Check the machines that would run a scenario, and describe them."""
    from simswarm.live.session import plan_hosts
    from simswarm.swarm.base.errors import Unavailable

    backend: dict[str, Any] = {"engine": options.engine, "reachable": True, "usable": True}
    backend |= {"lacks": [], "lacks_ipvs": False}
    if not options.has_hosts:
        return backend | {"text": "none: containers in memory"}
    try:
        with needed_by("simswarm live"):
            from simswarm.live.hosts.requirements import MISSING_IPVS
            from simswarm.live.hosts.start import survey

        surveys = list(survey(plan_hosts(scenario, options)))
    except MissingExtra as error:
        # The engine can't be contacted without the extra, so its state is unknown.
        return backend | {"reachable": None, "usable": False, "text": error.message}
    except Unavailable as error:
        return backend | {"reachable": False, "usable": False, "text": error.message}
    lacks = [
        {"text": lack.text(machine_survey.machine.name), "fatal": lack.is_fatal}
        for machine_survey in surveys
        for lack in machine_survey.problems
    ]
    text = "; ".join(
        f"{machine_survey.machine.name}: {machine_survey.engine}" for machine_survey in surveys
    )
    return backend | {
        "text": text,
        "lacks": lacks,
        "lacks_ipvs": any(MISSING_IPVS in machine_survey.problems for machine_survey in surveys),
        "usable": not any(lack["fatal"] for lack in lacks),
    }


def make_image_lookup(
    scenario: Scenario, options: LiveOptions, folder: StateFolder | None = None
) -> Callable[[str], bool] | None:
    """Return a function that checks if an image is available, or None if that can't be checked."""
    from simswarm.live.session import plan_hosts
    from simswarm.swarm.base.errors import Unavailable

    if not options.has_hosts:
        return None
    running = folder.load().hosts if folder is not None and folder.exists else None
    try:
        with needed_by("simswarm live"):
            from simswarm.live.hosts.image_sources import find_image
        machines = (running or plan_hosts(scenario, options)).machines
    except (Unavailable, MissingExtra):
        return None
    return functools.cache(lambda name: find_image(machines, name) is not None)
