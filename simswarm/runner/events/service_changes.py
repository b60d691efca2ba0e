"""Checks that a deploy, an update or a scale changes the services that the scenario tests.

"No request failed during the release" proves nothing if the release replaced no task, or if it
deployed a second copy beside the services that get the requests.
"""

from __future__ import annotations

from collections.abc import Collection

from simswarm.docker.client.commands.service import ScaleCommand, UpdateCommand
from simswarm.docker.compose.stacks import add_stack_prefix
from simswarm.runner.events.client import ClientRequest
from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.event_log import Command
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.stack import Stack
from simswarm.scenario.specs import find_deployed_stack, list_event_services
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.image_names import repository
from simswarm.swarm.model.objects import UpdateState
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.swarm.wire.control import (
    CreateService,
    Removed,
    RemoveService,
    Result,
    ServiceResult,
    UpdateService,
)


class ChangeWatcher:
    """Follows the requests of one command, to tell whether it has changed a service."""

    def __init__(self, view: ClusterView, request: ClientRequest, command: Command) -> None:
        """Start watching, before the command is sent."""
        self._view = view
        self._request = request
        self._command = command
        self._before = _collect_specs(view)
        services = view.committed.services_by_name.values()
        self._unfinished = {item.name for item in services if has_unfinished_update(view, item)}
        self._has_changed = False
        self.services: set[str] = set()
        """The services that the command has updated, even if only with the spec that they had."""
        request.on_result.append(self._on_result)

    @property
    def was_idle(self) -> bool:
        """True if the command has succeeded, and has left every service as it was."""
        return self._command.error == "" and not self._has_changed

    def _on_result(self, sent: Value, result: Result) -> None:
        match sent, result:
            case (CreateService(), ServiceResult()) | (RemoveService(), Removed()):
                self._has_changed = True
            case UpdateService(), ServiceResult(service=service):
                name = service.spec.name
                self.services.add(name)
                if service.spec != service.previous_spec or name in self._unfinished:
                    self._has_changed = True
                # An earlier attempt that got no response may have done the work.
                if self._request.undecided and _collect_specs(self._view) != self._before:
                    self._has_changed = True


def _collect_specs(view: ClusterView) -> dict[str, ServiceSpec]:
    return {name: item.service.spec for name, item in view.committed.services_by_name.items()}


def has_unfinished_update(view: ClusterView, service: ServiceFacts) -> bool:
    """Return True if a rollout is paused or in progress; any update then starts it again."""
    if service.update is None or (view.is_one_shot(service) and view.has_completed(service)):
        return False
    return service.update.state not in (UpdateState.COMPLETED, UpdateState.ROLLBACK_COMPLETED)


def is_meant_to_change_services(action: actions.Action) -> bool:
    """Return True for a deploy, an update or a scale, as an action or as a command line."""
    match action:
        case actions.Update() | actions.Scale():
            return True
        case actions.Docker(parsed=(_, UpdateCommand() | ScaleCommand())):
            return True
    return find_deployed_stack(action) is not None


def suggest_push(action: actions.Action) -> str:
    """Return the end of a sentence on releasing the same tag, or "" if an action has no image."""
    images = dict.fromkeys(spec.task.container.image for spec in list_event_services(action))
    tags = [image for image in images if image and "@" not in image]
    if not tags:
        return ""
    image = f'"{tags[0]}"' if len(tags) == 1 else "IMAGE"
    return f"; for a new image under the same tag, add an earlier event `push: {{{image}: {{}}}}`"


def describe_second_copy(action: actions.Action, scenario: Scenario, view: ClusterView) -> str:
    """Describe a deploy that is about to copy the unnamed stack under a name, or return ""."""
    deployed = find_deployed_stack(action)
    if deployed is None or deployed.prefix is None:
        return ""
    existing = view.committed.services_by_name
    names = (add_stack_prefix(deployed.prefix, spec.name) for spec in deployed.stack.services)
    if any(name in existing for name in names):
        return ""
    later = filter(None, (find_deployed_stack(event.action) for event in scenario.events))
    stacks = [*scenario.stack, *(item.stack for item in later if item.prefix is None)]
    if not any(_is_copy(deployed.stack, stack, existing) for stack in stacks if not stack.name):
        return ""
    return (
        "it deployed a second copy of the unnamed stack; to update that stack, "
        f"give it the name: `stack: {{{deployed.prefix}: FILE}}`"
    )


def _is_copy(copy: Stack, original: Stack, existing: Collection[str]) -> bool:
    """Return True if most services of either stack are in the other one, with any tag.

    A release may add or drop a service, whereas unrelated stacks may both have a `db`.
    """
    new, old = (
        {(spec.name, repository(spec.task.container.image)) for spec in stack.services}
        for stack in (copy, original)
    )
    shared = sum(name in existing for name, _ in new & old)
    return 2 * shared > min(len(new), len(old))
