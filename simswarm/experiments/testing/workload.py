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

Not here: faults (`strategies.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from hypothesis import strategies as st

IMAGES = ("app:1", "app:2")
BAD_IMAGE = "app:bad"
BEHAVIOUR = {
    IMAGES[1]: {"pull": "1s..4s", "healthy": "2s"},
    BAD_IMAGE: {"exit": {"after": "1s", "code": 1}},
    "job:1": {"exit": {"after": "2s..6s", "code": 0}},
}
"""The behaviour of images that differ from the default."""
SPANS = (2, 5, 12, 30)
"""Durations of faults in seconds: shorter and longer than an election takes (10 to 20)."""
Event = dict[str, Any]
Draw = Callable[..., Any]


class Chooser(NamedTuple):
    """Draws values from hypothesis."""

    draw: Draw
    nodes: tuple[str, ...]

    def number(self, minimum: int, maximum: int) -> int:
        """Draw a number; the lowest is the simplest."""
        return int(self.draw(st.integers(minimum, maximum)))

    def among(self, *options: Any) -> Any:
        """Draw one of these options; the first is the simplest."""
        return options[self.number(0, len(options) - 1)]

    def target(self) -> str:
        """Draw a node: the leader, or one by name."""
        return str(self.among("leader", *self.nodes))

    def span(self) -> str:
        """Draw a duration."""
        return f"{self.among(*SPANS)}s"


Kind = Callable[[Chooser], Event]


Services = Mapping[str, Any]
"""Services as in a stack file."""


def long_running(services: Services) -> tuple[str, ...]:
    """Return the services whose tasks keep running: all but jobs."""
    return tuple(name for name in services if not name.startswith("job"))


def images(services: Services, events: Sequence[Event]) -> dict[str, Any]:
    """Return the behaviour of those images in use that differ from the default."""
    used = [service["image"] for service in services.values()]
    used += [event["update"].get("image") for event in events if "update" in event]
    return {image: behaviour for image, behaviour in BEHAVIOUR.items() if image in used}


def operation(choose: Chooser, services: Services) -> Event:
    """Draw an event that changes a service, drains a node or makes a container exit."""
    name = choose.among(*long_running(services))
    match choose.among("scale", "update", "fail", "force", "rollback", "drain", "exit"):
        case "scale" if "replicas" in services[name]["deploy"]:
            return {"scale": {name: choose.number(0, 5)}}
        case "update":
            return {"update": {"service": name, "image": choose.among(*IMAGES[::-1])}}
        case "fail":
            return {"update": {"service": name, "image": BAD_IMAGE}}
        case "rollback":
            return {"rollback": name}
        case "drain":
            return {"drain": choose.target(), "for": choose.span()}
        case "exit":
            return {
                "container": {"target": f"{name}.{choose.number(1, 4)}", "exit": choose.among(1, 0)}
            }
    return {"update": {"service": name, "force": True}}


def final_updates(services: Services, events: Sequence[Event]) -> list[Event]:
    """Return an operator's last commands: services that were changed get a good image by a forced
    update, as soon as the swarm accepts commands. (Swarm's scheduler drops tasks that were pending
    when their service changed, and a paused update waits for an operator.)"""
    changed = [name for event in events for name in _changed_services(event)]
    command = f"service update --force --image {IMAGES[0]}"
    return [
        {"docker": {"command": f"{command} {name}", "retry": "1s"}}
        for name in long_running(services)
        if name in changed
    ]


def _changed_services(event: Event) -> tuple[str, ...]:
    """Return the services whose spec an event changes."""
    if "update" in event:
        return (event["update"]["service"],)
    if "rollback" in event:
        return (event["rollback"],)
    return tuple(event.get("scale", ()))


def draw_services(choose: Chooser, maximum: int) -> dict[str, Any]:
    """Draw services, up to this number."""
    services: dict[str, Any] = {}
    for number in range(1, choose.number(0, maximum) + 1):
        kind = choose.among("replicated", "global", "job")
        if kind == "job":
            deploy: dict[str, Any] = {"mode": "replicated-job", "replicas": choose.number(1, 4)}
            services[f"job{number}"] = {"image": "job:1", "deploy": deploy}
            continue
        deploy = {"replicas": choose.number(1, 4)} if kind == "replicated" else {"mode": "global"}
        update = {"failure_action": choose.among("continue", "pause", "rollback")}
        if choose.among(False, True):
            update["order"] = "start-first"
        if (parallelism := choose.among(1, 2, 0)) != 1:
            update["parallelism"] = parallelism
        if choose.among(False, True):
            update["delay"] = "2s"
        deploy |= {"update_config": update, "rollback_config": {"failure_action": "continue"}}
        if choose.among(False, True):
            deploy["restart_policy"] = {"delay": "0s"}
        services[f"s{number}"] = {"image": IMAGES[0], "deploy": deploy}
    return services
