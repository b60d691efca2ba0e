"""Reports the containers that kept running, or responded, although their command wouldn't."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Literal

from simswarm.runner.premises import UnmetPremise
from simswarm.runner.results.assumptions import (
    find_image_entries,
    format_image_key,
    list_image_settings,
)
from simswarm.runner.state.view import ClusterView
from simswarm.runner.traffic import FlowState
from simswarm.scenario.assumptions import COMMANDS, OPEN_PORT, SHELLS_EXIT, Assumption
from simswarm.scenario.model import Expectation, Scenario
from simswarm.swarm.base.time import Instant
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.machine.images import Images
from simswarm.worlds.sim.machine.shell import Output, Shell, UnknownCommand


def find_command_assumptions(
    scenario: Scenario, view: ClusterView, flows: Sequence[FlowState], now: Instant
) -> Iterator[Assumption]:
    """Yield the assumptions that contradict the command of a container.

    `now` is the kernel's time, which containers use.
    """
    endless = [
        container
        for container in view.commands.started.values()
        if container.behaviour.get_exit_behaviour(container.config) is None
        and not _is_copied(container, scenario)
    ]
    if shells := list(filter(_is_idle_shell, endless)):
        reason = f"{_format_services(shells)} would exit at once: a shell without input"
        yield Assumption(SHELLS_EXIT, "off", reason)
    ignored = [] if scenario.cluster.commands else endless
    if exited := [container for container in ignored if _interpret(container, now) == "exited"]:
        reason = f"the command of {_format_services(exited)} would have exited"
        yield Assumption(COMMANDS, "off", reason)
    if placeholders := _find_placeholders(scenario, view, flows, now):
        reason = f"{_format_services(placeholders)} responded, but the command opens no port"
        yield Assumption(OPEN_PORT, "any command", reason)


def find_impossible_responses(
    scenario: Scenario, view: ClusterView, flows: Sequence[FlowState], now: Instant
) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each interpreted command without a port whose responses count."""
    if not scenario.cluster.commands:
        return
    checked = [
        flow for flow in flows if any(_depends_on_flow(entry, flow) for entry in scenario.expect)
    ]
    for container in _find_placeholders(scenario, view, checked, now):
        [image] = find_image_entries([container.config.image], scenario)
        # The command isn't quoted, because it may contain a password.
        message = (
            "its command opens no port, but it responded to `traffic` in this run; run a server, "
            f"or set {format_image_key(image, 'listen')} if the command is a placeholder"
        )
        yield UnmetPremise(f"service '{container.config.service}'", "assumption", message)


def _find_placeholders(
    scenario: Scenario, view: ClusterView, flows: Sequence[FlowState], now: Instant
) -> list[Container]:
    """Return a container of each service that served these flows without running a server."""
    reached = {service for flow in flows if flow.answered_by for service in flow.reached}
    by_service = {
        container.config.service: container
        for container in view.commands.serving.values()
        if container.config.service in reached
        and not _is_copied(container, scenario)
        and not _is_listening_stated(container.config.image, scenario)
        and _opens_no_port(container, now)
    }
    return list(by_service.values())


def _opens_no_port(container: Container, now: Instant) -> bool:
    # None of the programs that the shell interprets is a server.
    if _interpret(container, now) != "unknown":
        return True
    # `runs_no_server` also holds for a script that was stopped in a `sleep` before its server.
    return Container(container.id, container.config, container.behaviour).runs_no_server or (
        _is_idle_shell(container)
    )


def _interpret(container: Container, now: Instant) -> Literal["exited", "running", "unknown"]:
    """Return the state that a container's command would have reached since its start."""
    config, time = container.config, container.started
    assert time is not None, "expected a container that has started"
    try:
        for step in Shell.of(container.id, config).run(config.command + config.args):
            if not isinstance(step, Output):
                time += step
            if time > now:
                return "running"
    except UnknownCommand:
        return "unknown"
    return "exited"


def _is_idle_shell(container: Container) -> bool:
    """Return True if `cluster.shells_exit` ends the container."""
    images = Images()
    images.shells_exit = True
    return images.get_container_behaviour(container.config, container.image.name).exit is not None


def _is_copied(container: Container, scenario: Scenario) -> bool:
    # A copied service behaves as it was observed, whatever its command is.
    return scenario.copy_of is not None and container.config.service in scenario.copy_of.services


def _is_listening_stated(image: str, scenario: Scenario) -> bool:
    settings = list_image_settings(image, scenario)
    return any(entry.listen not in (None, "never") for entry in settings)


def _depends_on_flow(expectation: Expectation, flow: FlowState) -> bool:
    """Return True if an expectation counts the requests of a flow."""
    if (check := expectation.availability) is not None:
        is_selected = check.flow == flow.name if check.flow else check.service in flow.reached
        return is_selected and (check.has_request_limits or check.max_downtime is not None)
    condition = getattr(expectation.check, "condition", None)
    for path in () if condition is None else condition.paths:
        match path.parts:
            case ["flows", name, *_] if name == flow.name:
                return True
            case ["services", name, "failed_requests" | "broken_connections"]:
                if name in flow.reached:
                    return True
    return False


def _format_services(containers: Sequence[Container]) -> str:
    return ", ".join(sorted({container.config.service for container in containers}))
