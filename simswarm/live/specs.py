"""Find the stacks and services of a scenario, wherever and however it names them."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from simswarm.docker.client.commands.service import CreateCommand, UpdateCommand
from simswarm.docker.client.spec_changes import ServiceChange, changed_service
from simswarm.docker.errors import Refusal
from simswarm.files.yamltext import Path
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.stack import Stack
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.specs import ContainerSpec, ServiceSpec, TaskSpec


def stacks_of(scenario: Scenario) -> Iterator[tuple[Path, Stack]]:
    """Yield every stack that may be deployed, with its path in the scenario."""
    for stack in scenario.stack:
        yield ("stack",), stack
    for index, event in enumerate(scenario.events):
        match event.action:
            case actions.Deploy(stack=stack) | actions.Docker(stack=Stack() as stack):
                yield ("events", index, event.verb), stack


def services_of(scenario: Scenario) -> Iterator[tuple[Path, ServiceSpec]]:
    """Yield every service that may run, with its path in the scenario.

    An update yields a service that has only what the update sets; its image may be empty.
    """
    for path, stack in stacks_of(scenario):
        for service in stack.services:
            yield path, service
    for index, event in enumerate(scenario.events):
        path = ("events", index, event.verb)
        match event.action:
            case actions.Update(service=name, image=str(image)):
                yield path, ServiceSpec(name, TaskSpec(ContainerSpec(image)))
            case actions.Docker(parsed=(_, CreateCommand(spec=service))):
                yield path, service
            case actions.Docker(parsed=(_, UpdateCommand(name, change, rollback=False))):
                with contextlib.suppress(Refusal):  # Docker refuses it, so it changes nothing.
                    yield path, _additions(name, change)


def _additions(name: str, change: ServiceChange) -> ServiceSpec:
    """Apply what a change sets and adds to an empty service."""
    lists = {path: replace(items, rm=()) for path, items in change.lists.items()}
    empty = ServiceSpec(name, TaskSpec(ContainerSpec("")))
    return changed_service(empty, replace(change, lists=lists))
