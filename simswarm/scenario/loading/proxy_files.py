"""Warns about a proxy's files: those that are unknown (W234), and lookups that fail (W230)."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.files.problems import Problem
from simswarm.files.yamltext import Path
from simswarm.scenario.loading.stack_files import LoadedStack
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.applications import Application
from simswarm.scenario.model.stack import Stack
from simswarm.scenario.programs.nginx_lookups import RESOLVER_SETTING, list_failing_lookups
from simswarm.scenario.programs.proxy_gaps import describe_gaps
from simswarm.scenario.programs.services import KnownService, Services


def lint_proxy_files(stacks: Sequence[LoadedStack], scenario: Scenario | None) -> Iterator[Problem]:
    """Yield the warnings for the stacks of a scenario, or for one stack file without a scenario."""
    if any(stack.has_errors for stack in stacks):
        return
    services = index_services(stacks, scenario)
    for proxy in services:
        written = (scenario and scenario.applications.get(proxy.name)) or Application()
        warnings = []
        if written.calls is None:
            hint = f"if that leads to a service, list it under applications.{proxy.name}.calls"
            warnings += [("W234", message, hint) for _, message in describe_gaps(proxy, services)]
        if written.resolve is None or written.resolve.every == "once":
            warnings += [
                (
                    "W230",
                    f"'{proxy.name}' can't look up '{host}': {reason}",
                    f"set {RESOLVER_SETTING}",
                )
                for host, reason in list_failing_lookups(proxy, services).items()
            ]
        for warning in warnings:
            yield from report_at_service(stacks, proxy, (), warning)


def index_services(stacks: Sequence[LoadedStack], scenario: Scenario | None) -> Services:
    """Return the services of a scenario, or without one, those of the first stack."""
    if scenario is not None:
        return Services(scenario)
    stack = stacks[0]
    return Services(Stack("", {}, stack.config, stack.services, proxy_configs=stack.proxy_configs))


def report_at_service(
    stacks: Sequence[LoadedStack], service: KnownService, path: Path, warning: tuple[str, str, str]
) -> Iterator[Problem]:
    """Yield a warning's code, message and hint at a path below a service, if a stack has it."""
    code, message, hint = warning
    config, key = service.origin or (None, "")
    for stack in stacks:
        if (stack.masked_config or stack.config) == config:
            yield stack.document.problem(code, message, stack.path(key, *path), hint, key=True)
            return
