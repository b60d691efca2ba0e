"""Translate actions such as `scale` or `drain` into docker commands.

    scale: {web: 12}   ──>   "service scale web=12"  +  its requests to a manager

The requests are built in `docker/client/`, and sent by `client.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from simswarm.docker.client import Conversation, ListChange, NodeChange, operations
from simswarm.docker.client.deploy import deploy
from simswarm.docker.client.pinning import DigestLookup
from simswarm.runner.events.client import ClientRequest
from simswarm.runner.state.events import build_stack_deployment
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model import actions
from simswarm.scenario.programs.service_changes import build_service_change
from simswarm.swarm.model.objects import Network
from simswarm.swarm.model.specs import (
    Availability,
    NodeRole,
)

OperatorAction = (
    actions.Deploy
    | actions.Update
    | actions.Scale
    | actions.Rollback
    | actions.Remove
    | actions.Drain
    | actions.PauseNode
    | actions.Activate
    | actions.Label
    | actions.Promote
    | actions.Demote
)


def build_operator_request(
    action: OperatorAction, nodes: Sequence[str], registry: DigestLookup | None, view: ClusterView
) -> ClientRequest:
    """Return the docker command for an action whose targets resolved to `nodes`."""
    names = " ".join(nodes)

    def copies() -> Sequence[Network]:
        return view.network_copies(view.choose_manager())

    match action:
        case actions.Deploy(name=name, stack=stack):
            config, name = stack.get_deploy_arguments(name)
            make = partial(
                deploy, config, name, prune=action.prune, copies=copies, registry=registry
            )
            deploys = build_stack_deployment(name, config)
            line = f"stack deploy {name or ''}".rstrip()
            return ClientRequest(line, make, retry_on_conflict=True, deploys=deploys)
        case actions.Update(service=service):
            change = build_service_change(action)
            line = f"service update {_format_update_flags(action)}{service}"
            return _build_request(
                line, partial(operations.update_service, registry=registry), service, change
            )
        case actions.Scale(services=services):
            counts = tuple(services.items())
            line = " ".join(f"{name}={count}" for name, count in counts)
            return _build_request(f"service scale {line}", operations.scale_services, counts)
        case actions.Rollback(service=services):
            return _build_request(
                f"service rollback {' '.join(services)}", operations.roll_back_services, services
            )
        case actions.Remove(service=services) if services is not None:
            line = f"service rm {' '.join(services)}"
            return _build_request(line, operations.remove_objects, "service", services)
        case actions.Remove(force=force):
            line = f"node rm --force {names}" if force else f"node rm {names}"
            return _build_request(
                line, partial(operations.remove_objects, force=force), "node", nodes
            )
        case actions.Promote():
            return _build_request(
                f"node promote {names}", operations.change_role, nodes, NodeRole.MANAGER
            )
        case actions.Demote():
            return _build_request(
                f"node demote {names}", operations.change_role, nodes, NodeRole.WORKER
            )
        case actions.Drain():
            return set_availability(nodes, Availability.DRAIN)
        case actions.PauseNode():
            return set_availability(nodes, Availability.PAUSE)
        case actions.Activate():
            return set_availability(nodes, Availability.ACTIVE)
        case actions.Label(add=added, remove=removed):
            flags = [f"--label-add {key}={value}" for key, value in added.items()]
            flags += [f"--label-rm {key}" for key in removed or ()]
            labels = ListChange(tuple(added.items()), removed or ())
            line = f"node update {' '.join(flags)} {names}"
            return _build_request(line, operations.change_nodes, nodes, NodeChange(labels))


def _build_request(line: str, operation: Callable[..., Conversation], *args: Any) -> ClientRequest:
    return ClientRequest(line, partial(operation, *args), retry_on_conflict=True)


def set_availability(nodes: Sequence[str], state: Availability) -> ClientRequest:
    """Return the command that drains, pauses or activates nodes."""
    line = f"node update --availability {state.name.lower()} {' '.join(nodes)}"
    return _build_request(line, operations.change_nodes, nodes, NodeChange(availability=state))


def _format_update_flags(action: actions.Update) -> str:
    """Format the most common options of an update as command-line flags, for the trace."""
    flags = []
    if action.image is not None:
        flags.append(f"--image {action.image}")
    if action.replicas is not None:
        flags.append(f"--replicas {action.replicas}")
    flags += [f"--label-add {key}={value}" for key, value in (action.labels or {}).items()]
    flags += [f"--env-add {key}={value}" for key, value in (action.env or {}).items()]
    flags += [f"--constraint-add {constraint}" for constraint in action.constraints or ()]
    if action.force:
        flags.append("--force")
    return "".join(f"{flag} " for flag in flags)
