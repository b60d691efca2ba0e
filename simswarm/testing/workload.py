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

Not here: faults (`drawn_faults.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from hypothesis import strategies as st

from simswarm.runner.faults.dice import Dice
from simswarm.runner.faults.forms import EventData, Scope, TimeSlot, drain_node
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.model.specs import Replicated, ServiceSpec
from simswarm.testing.drawn_faults import DrawnNumbers

IMAGES = ("app:1", "app:2")
BAD_IMAGE = "app:bad"
JOB_IMAGE = "job:1"
BEHAVIOUR = {
    IMAGES[1]: {"pull": "1s..4s", "healthy": "2s"},
    BAD_IMAGE: {"exit": {"after": "1s", "code": 1}},
    JOB_IMAGE: {"exit": {"after": "2s..6s", "code": 0}},
}
"""The behaviour of images that differ from the default."""
Services = Mapping[str, Any]
"""Services as in a stack file."""


def long_running(services: Services) -> tuple[str, ...]:
    """Return the services whose tasks keep running: all but jobs."""
    return tuple(name for name in services if not name.startswith("job"))


def images(services: Services, events: Sequence[EventData]) -> dict[str, Any]:
    """Return the behaviour of those images in use that differ from the default."""
    used = [service["image"] for service in services.values()]
    used += [event["update"].get("image") for event in events if "update" in event]
    return {image: behaviour for image, behaviour in BEHAVIOUR.items() if image in used}


def operation(dice: Dice, scope: Scope, slot: TimeSlot, services: Services) -> list[EventData]:
    """Draw an event that changes a generated service, drains a node or makes a container exit."""
    name = dice.choice(long_running(services))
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


def without_endless_updates(events: Sequence[EventData]) -> list[EventData]:
    """Leave out all changes of services if a node loses its disk. An update may start a task on
    that node before it counts as down, and then waits for the task without a time limit."""
    if any(map(_loses_disk, events)):
        return [event for event in events if not _changed_services(event)]
    return list(events)


def _loses_disk(event: EventData) -> bool:
    return event.get("crash", {}).get("lose") == "disk" or "corrupt" in event.get("disk", {})


def final_commands(services: Sequence[ServiceSpec], events: Sequence[EventData]) -> list[EventData]:
    """Return an operator's last commands, each repeated until the swarm accepts it.

    Drained nodes are activated again, because a drain that waited for a leader may have arrived
    after its undoing. Changed services get their first image and replicas back by a forced update:
    Swarm's scheduler drops tasks that were pending when their service changed, and a paused update
    waits for an operator.
    """
    drained = dict.fromkeys(event["drain"] for event in events if "drain" in event)
    changed = [name for event in events for name in _changed_services(event)]
    commands = [f"node update --availability active {node}" for node in drained]
    commands += [restoring_command(service) for service in services if service.name in changed]
    return [{"docker": {"command": command, "retry": "1s"}} for command in commands]


def restoring_command(service: ServiceSpec) -> str:
    """Return the forced update that gives a service this spec's image and replicas."""
    flags = f"--force --image {service.task.container.image}"
    if isinstance(service.mode, Replicated):
        flags += f" --replicas {service.mode.replicas}"
    return f"service update {flags} {service.name}"


def _changed_services(event: EventData) -> tuple[str, ...]:
    """Return the services whose spec an event changes."""
    if "update" in event:
        return (event["update"]["service"],)
    if "rollback" in event:
        return (event["rollback"],)
    return tuple(event.get("scale", ()))


def generated_services(maximum: int) -> st.SearchStrategy[dict[str, Any]]:
    """Return a strategy for up to this number of services, by name."""
    return st.lists(_service(), max_size=maximum).map(_named)


def _named(services: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    return {
        f"{'job' if service['image'] == JOB_IMAGE else 's'}{number}": service
        for number, service in enumerate(services, 1)
    }


@st.composite
def _service(draw: st.DrawFn) -> dict[str, Any]:
    dice = Dice(DrawnNumbers(draw))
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
