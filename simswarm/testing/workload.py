"""Generates services, and an operator's changes to them, for Hypothesis tests.

    services     replicated, global, or a job; updated one by one or all at once, start-first or
                 stop-first
    operations   scale, update (also to an image that fails), force, roll back, drain a node, end a
                 container

The first choice is always the harmless one, so a failure shrinks towards plain services without
changes.

Invariants:
    I1. A forced update to a good image restores every service, whatever happened to it: no
        constraint, limit or reservation keeps its tasks from all nodes.

Faults are generated in `drawn_faults.py`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from hypothesis import strategies as st

from simswarm.runner.faults.forms import EventData, Scope, TimeSlot, drain_node
from simswarm.runner.faults.random_stream import RandomStream
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.model.specs import Replicated, ServiceSpec
from simswarm.testing.drawn_faults import HypothesisRandomSource

IMAGES = ("app:1", "app:2")
BAD_IMAGE = "app:bad"
JOB_IMAGE = "job:1"
BEHAVIOUR = {
    IMAGES[1]: {"pull": "1s..4s", "healthy": "2s"},
    BAD_IMAGE: {"exit": {"after": "1s", "code": 1}},
    JOB_IMAGE: {"exit": {"after": "2s..6s", "code": 0}},
}
"""The simulated behaviour of each generated image that does not use the defaults."""
Services = Mapping[str, Any]
"""Services as in a stack file."""


def list_long_running_services(services: Services) -> tuple[str, ...]:
    """Return the services whose tasks keep running: all but jobs."""
    return tuple(name for name in services if not name.startswith("job"))


def select_image_settings(services: Services, events: Sequence[EventData]) -> dict[str, Any]:
    """Return the behavior settings of the non-default images that the services or events use."""
    used = [service["image"] for service in services.values()]
    used += [event["update"].get("image") for event in events if "update" in event]
    return {image: behaviour for image, behaviour in BEHAVIOUR.items() if image in used}


def draw_operation(
    dice: RandomStream, scope: Scope, slot: TimeSlot, services: Services
) -> list[EventData]:
    """Draw an event that changes a generated service, drains a node or makes a container exit."""
    name = dice.choice(list_long_running_services(services))
    action: EventData
    match dice.choice(("scale", "update", "fail", "force", "rollback", "drain", "exit")):
        case "scale" if name in scope.services:
            action = {"scale": {name: dice.number(0, 5)}}
        case "update":
            action = {"update": {"service": name, "image": dice.choice(IMAGES[::-1])}}
        case "fail":
            action = {"update": {"service": name, "image": BAD_IMAGE}}
        case "rollback":
            action = {"rollback": name}
        case "drain":
            return drain_node(dice, scope, slot)
        case "exit":
            task = f"{name}.{dice.number(1, 4)}"
            action = {"container": {"target": task, "exit": dice.choice((1, 0))}}
        case _:
            action = {"update": {"service": name, "force": True}}
    return [{"at": format_duration(slot.at), **action}]


def drop_updates_if_disk_is_lost(events: Sequence[EventData]) -> list[EventData]:
    """Return the events without service updates if any event makes a node lose its disk.

    An update may assign a task to that node before it is marked as down, and then waits for the
    task indefinitely.
    """
    if any(map(_is_disk_loss_event, events)):
        return [event for event in events if not _list_changed_services(event)]
    return list(events)


def _is_disk_loss_event(event: EventData) -> bool:
    return event.get("crash", {}).get("lose") == "disk" or "corrupt" in event.get("disk", {})


def build_final_commands(
    services: Sequence[ServiceSpec], events: Sequence[EventData], *, may_repair: bool = True
) -> list[EventData]:
    """Return the docker commands that undo drains and service changes, retried until accepted.

    Drained nodes are activated again, because a drain that waited for a leader may have arrived
    after its undoing. Changed services get their first image and replicas back by a forced update:
    Swarm's scheduler drops tasks that were pending when their service changed, and a paused update
    waits for an operator. That update also replaces dead tasks, so without `may_repair`, only the
    replica counts are restored.
    """
    drained = dict.fromkeys(event["drain"] for event in events if "drain" in event)
    changed = [name for event in events for name in _list_changed_services(event)]
    commands = [f"node update --availability active {node}" for node in drained]
    scaled = [name for event in events for name in event.get("scale", ())]
    for service in services:
        if may_repair and service.name in changed:
            commands.append(_build_restore_command(service))
        elif service.name in scaled and isinstance(service.mode, Replicated):
            commands.append(f"service scale {service.name}={service.mode.replicas}")
    return [{"docker": {"command": command, "retry": "1s"}} for command in commands]


def _build_restore_command(service: ServiceSpec) -> str:
    """Return the forced update command that restores a service's image and replica count."""
    flags = f"--force --image {service.task.container.image}"
    if isinstance(service.mode, Replicated):
        flags += f" --replicas {service.mode.replicas}"
    return f"service update {flags} {service.name}"


def _list_changed_services(event: EventData) -> tuple[str, ...]:
    """Return the services whose spec an event changes."""
    if "update" in event:
        return (event["update"]["service"],)
    if "rollback" in event:
        return (event["rollback"],)
    return tuple(event.get("scale", ()))


def generated_services(maximum: int) -> st.SearchStrategy[dict[str, Any]]:
    """Return a Hypothesis strategy for a dictionary of 1 to `maximum` services, keyed by name.

    The dictionary is empty only if `maximum` is 0.
    """
    services = st.lists(_draw_service(), min_size=min(1, maximum), max_size=maximum)
    return services.map(_assign_service_names)


def _assign_service_names(services: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    return {
        f"{'job' if service['image'] == JOB_IMAGE else 's'}{number}": service
        for number, service in enumerate(services, 1)
    }


@st.composite
def _draw_service(draw: st.DrawFn) -> dict[str, Any]:
    dice = RandomStream(HypothesisRandomSource(draw))
    kind = dice.choice(("replicated", "global", "job"))
    deploy: dict[str, Any]
    if kind == "job":
        deploy = {"mode": "replicated-job", "replicas": dice.number(1, 4)}
        return {"image": JOB_IMAGE, "deploy": deploy}
    deploy = {"replicas": dice.number(1, 4)} if kind == "replicated" else {"mode": "global"}
    update: dict[str, Any] = {"failure_action": dice.choice(("continue", "pause", "rollback"))}
    if dice.number(0, 1):
        update["order"] = "start-first"
    if (parallelism := dice.choice((1, 2, 0))) != 1:
        update["parallelism"] = parallelism
    if dice.number(0, 1):
        update["delay"] = "2s"
    deploy |= {"update_config": update, "rollback_config": {"failure_action": "continue"}}
    if dice.number(0, 1):
        deploy["restart_policy"] = {"delay": "0s"}
    return {"image": IMAGES[0], "deploy": deploy}
