"""Finds the features of a scenario that simswarm doesn't support yet.

A file that uses them is valid: `simswarm check` warns (W3xx), and `simswarm run` refuses it (E3xx).
They are never silently ignored.

Not here: what has no effect, such as networks without `traffic` (`lint.py`, W220).
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal

from simswarm.docker.client import Followable, UsageError, parse
from simswarm.files.problems import Problem
from simswarm.files.yamltext import Path
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.references import flows_to
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.expect import Availability
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.model.versions import OLDEST, version

TRAFFIC_METRICS = ("failed_requests", "broken_connections", "latency")


def unsupported(reading: Reading, letter: Literal["E", "W"]) -> list[Problem]:
    """Return everything in a scenario that can't be run yet, as errors or as warnings."""
    return [
        reading.document.problem(letter + number, message, path, hint, key=True)
        for number, path, message, hint in _in_scenario(reading)
    ]


def _in_scenario(reading: Reading) -> Iterator[tuple[str, Path, str, str]]:
    """Yield the number of the code, the path, the message and the hint."""
    scenario = reading.scenario
    engine = version(scenario.cluster.engine)
    if engine is None or engine < OLDEST:
        message = f"the rules of engine {scenario.cluster.engine} are not known"
        yield "301", ("cluster", "engine"), message, "known: 20.10 and later, such as 28.3"
    for index, event in enumerate(scenario.events):
        if isinstance(event.action, actions.Docker):
            yield from _in_command(("events", index, event.verb), event.action.command)
    for index, expectation in enumerate(scenario.expect):
        condition = getattr(expectation.check, "condition", None)
        for variable in () if condition is None else condition.paths:
            match variable.parts:
                case ("services", service, key) if key in TRAFFIC_METRICS:
                    path: Path = ("expect", index, expectation.kind)
                    yield from _needs_traffic(scenario, path, Availability(service=service), key)
        counts = expectation.availability
        for key in TRAFFIC_METRICS:
            if counts is not None and getattr(counts, key) is not None:
                path = ("expect", index, "availability", key)
                yield from _needs_traffic(scenario, path, counts, key)


def _needs_traffic(
    scenario: Scenario, path: Path, check: Availability, key: str
) -> Iterator[tuple[str, Path, str, str]]:
    """Report a limit that would hold only because no entry of `traffic` can exceed it."""
    flows = [
        one for name, one in flows_to(scenario, check.service).items() if check.flow in (None, name)
    ]
    if check.flow is not None and not flows:
        return  # reported by references.py
    needed, setting = "requests", ""
    if key == "broken_connections":
        flows = [flow for flow in flows if flow.connections == "kept"]
        needed, setting = "kept connections", ", connections: kept"
    if not flows and check.flow is not None:
        hint = f"add to the flow '{check.flow}': connections: kept"
        yield "303", path, f"'{key}' needs {needed}", hint
    elif not flows:
        hint = f"add: traffic: [{{to: {check.service}, rate: 10/s{setting}}}]"
        yield "303", path, f"'{key}' needs {needed} to '{check.service}'", hint


def _in_command(path: Path, line: str) -> Iterator[tuple[str, Path, str, str]]:
    """Report a docker command that is unsupported or never ends, such as `service logs -f`."""
    try:
        command = parse(line).command
    except Unsupported as error:
        yield "304", path, error.message, error.hint
    except UsageError:
        return  # reported by references.py
    else:
        if isinstance(command, Followable) and command.endless is not None:
            yield "304", path, command.endless.text, command.endless.hint
