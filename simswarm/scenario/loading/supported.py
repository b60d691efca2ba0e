"""Finds the features of a scenario that simswarm doesn't support yet.

A file that uses them is valid: `simswarm check` warns (W3xx), and `simswarm run` refuses it (E3xx).
They are never silently ignored.

Settings that have no effect, such as networks without `traffic` (W220), are reported by `lint.py`.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal

from simswarm.docker.client import FollowableCommand, UsageError, parse
from simswarm.files.problems import Problem
from simswarm.files.yamltext import Path
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.references import find_flows_to_service
from simswarm.scenario.model import Scenario, actions
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.model.versions import OLDEST, version

TRAFFIC_METRICS = ("failed_requests", "broken_connections", "latency")


def find_unsupported_features(reading: Reading, letter: Literal["E", "W"]) -> list[Problem]:
    """Return an error (`E`) or a warning (`W`) for each unsupported feature in a scenario."""
    return [
        reading.document.problem(letter + number, message, path, hint, key=True)
        for number, path, message, hint in _find_unsupported_in_scenario(reading)
    ]


def _find_unsupported_in_scenario(reading: Reading) -> Iterator[tuple[str, Path, str, str]]:
    """Yield the code number, path, message and hint for each unsupported feature."""
    scenario = reading.scenario
    engine = version(scenario.cluster.engine)
    if engine is None or engine < OLDEST:
        message = f"Docker Engine version {scenario.cluster.engine} is not supported"
        yield "301", ("cluster", "engine"), message, "use version 20.10 or later, such as 28.3"
    for index, event in enumerate(scenario.events):
        if isinstance(event.action, actions.Docker):
            yield from _find_unsupported_in_command(
                ("events", index, event.verb), event.action.command
            )
    for index, expectation in enumerate(scenario.expect):
        condition = getattr(expectation.check, "condition", None)
        for variable in () if condition is None else condition.paths:
            match variable.parts:
                case ("services", service, key) if key in TRAFFIC_METRICS:
                    path: Path = ("expect", index, expectation.kind)
                    yield from _check_has_traffic(scenario, path, service, None, key)
        counts = expectation.availability
        for key in TRAFFIC_METRICS:
            if counts is not None and getattr(counts, key) is not None:
                path = ("expect", index, "availability", key)
                yield from _check_has_traffic(scenario, path, counts.service, counts.flow, key)


def _check_has_traffic(
    scenario: Scenario, path: Path, service: str | None, flow_name: str | None, key: str
) -> Iterator[tuple[str, Path, str, str]]:
    """Report an availability limit that passes trivially because no traffic applies to it."""
    flows = [
        flow
        for name, flow in find_flows_to_service(scenario, service).items()
        if flow_name in (None, name)
    ]
    if flow_name is not None and not flows:
        return  # reported by references.py
    needed = "requests"
    setting = ""
    if key == "broken_connections":
        flows = [flow for flow in flows if flow.connections == "kept"]
        needed = "persistent connections"
        setting = ", connections: kept"
    if not flows and flow_name is not None:
        hint = f"add `connections: kept` to the flow '{flow_name}'"
        yield "303", path, f"'{key}' needs {needed}", hint
    elif not flows:
        hint = f"add: traffic: [{{to: {service}, rate: 10/s{setting}}}]"
        if key == "broken_connections" and _has_persistent_calls(scenario):
            hint = (
                "only the connections of flows are counted; a reset on a call's connection fails "
                "the request, so limit the caller's `failed_requests` instead"
            )
        yield "303", path, f"'{key}' needs {needed} to '{service}'", hint


def _has_persistent_calls(scenario: Scenario) -> bool:
    return any(
        call.connections == "kept"
        for application in scenario.applications.values()
        for call in application.calls or ()
    )


def _find_unsupported_in_command(path: Path, line: str) -> Iterator[tuple[str, Path, str, str]]:
    """Report a docker command that is unsupported or never ends, such as `service logs -f`."""
    try:
        command = parse(line).command
    except Unsupported as error:
        yield "304", path, error.message, error.hint
    except UsageError:
        return  # reported by references.py
    else:
        if isinstance(command, FollowableCommand) and command.non_termination_reason is not None:
            reason = command.non_termination_reason
            yield "304", path, reason.text, reason.hint
