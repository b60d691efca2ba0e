"""Generates a service together with a sequence of events that makes its settings matter.

Settings and commands that are drawn independently rarely meet. A restart window, for example, has
an effect only if tasks of one slot fail several times, some seconds apart.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from simswarm.hunt.swarm.services import CONFIGS, FAILURE_RATIOS, SECRETS, Data, DrawnService
from simswarm.runner.faults.dice import Dice

Events = list[tuple[int, Data]]
"""Events, each with its delay in seconds."""
LONGEST = 16
"""Seconds within which every sequence ends."""
_SETTINGS: Data = {
    "entrypoint": ["serve"],
    "command": ["all"],
    "environment": {"SLOT": "{{.Task.Slot}}"},
    "hostname": "on-{{.Node.Hostname}}",
    "labels": {"tier": "front"},
    "user": "1000",
    "stop_signal": "SIGINT",
    "logging": {"driver": "local"},
    "volumes": ["data:/data:ro"],
    "configs": [{"source": CONFIGS[0], "target": "/etc/first", "uid": "1000", "mode": 0o440}],
}
"""Settings that only have to arrive at the containers."""


def _scale_down_unevenly(dice: Dice, service: DrawnService, nodes: Sequence[str]) -> Events:
    """Scale down while low slots share a node, or have none."""
    service.deploy["replicas"] = count = len(nodes)
    service.deploy["restart_policy"] = {"delay": "0s"}
    if dice.one_in(2):
        service.placement["max_replicas_per_node"] = 1
    return [
        (0, {"drain": dice.choice(nodes), "for": f"{dice.number(3, 10)}s"}),
        (dice.number(2, 6), {"scale": {service.name: count + dice.choice((-1, -1, 2))}}),
        (12, {"scale": {service.name: count - 2}}),
    ]


def _fail_during_update(dice: Dice, service: DrawnService, nodes: Sequence[str]) -> Events:
    service.deploy["replicas"] = 4
    service.deploy["update_config"] = {
        "parallelism": dice.choice((0, 2)),
        "monitor": "12s",
        "max_failure_ratio": dice.choice(FAILURE_RATIOS),
        "failure_action": dice.choice(("pause", "rollback")),
    }
    slots = dice.sample((1, 2, 3, 4), dice.number(1, 3))
    failures = [(dice.number(6, 12), _failure(service, slot)) for slot in slots]
    return [(0, _update(service, "--image good:2")), *failures]


def _update_in_steps(dice: Dice, service: DrawnService) -> Events:
    """Update a service that runs undisturbed, often to an image whose tasks never run."""
    service.deploy["replicas"] = dice.number(1, 3)
    for key in ("update_config", "rollback_config"):
        service.deploy[key] = {
            "parallelism": dice.number(1, 2),
            "delay": dice.choice(("0s", "1s")),
            "monitor": dice.choice(("1s", "3s")),
            "order": dice.choice(("start-first", "start-first", "stop-first")),
            "failure_action": dice.choice(("pause", "continue")),
        }
    if dice.one_in(3):
        service.deploy["update_config"]["failure_action"] = "rollback"
    image = dice.choice(("broken:1", "absent:1", "good:2"))
    undo = [(dice.number(5, 10), {"rollback": service.name})] if dice.one_in(3) else []
    return [(0, _update(service, f"--image {image}")), *undo]


def _fail_repeatedly(dice: Dice, service: DrawnService, nodes: Sequence[str]) -> Events:
    service.deploy["restart_policy"] = {
        "delay": dice.choice(("0s", "1s")),
        "max_attempts": dice.number(1, 2),
        "window": dice.choice(("2s", "4s", "8s")),
    }
    return [(delay, _failure(service, 1)) for delay in range(0, LONGEST, dice.number(3, 7))]


def _change_ports(dice: Dice, service: DrawnService, nodes: Sequence[str]) -> Events:
    """Change other ports of a service that has a dynamically assigned one."""
    service.content["ports"] = [{"target": 80}, {"target": 90, "published": 8090}]
    changes = ("--publish-rm 90 --publish-add 8091:91", "--publish-add 92", "--publish-rm 90")
    return [(dice.number(0, 10), _update(service, flag)) for flag in dice.sample(changes, 2)]


def _move_with_secrets(dice: Dice, service: DrawnService, nodes: Sequence[str]) -> Events:
    """Start tasks on nodes that need several secrets and configs at once, and end some of the
    tasks that share them."""
    service.content |= {"secrets": list(SECRETS), "configs": dice.subset(CONFIGS)}
    return [
        (0, {"scale": {service.name: len(nodes) + 2}}),
        (dice.number(2, 10), {"drain": dice.choice(nodes), "for": "3s"}),
        (7, _failure(service, 1)),
        (LONGEST - 2, {"scale": {service.name: len(nodes)}}),
    ]


def _fail_over_during_drain(dice: Dice, service: DrawnService, nodes: Sequence[str]) -> Events:
    """Make a new leader find tasks on a drained node."""
    service.deploy = {"mode": dice.choice(("global", "global-job", "replicated-job"))}
    return [
        (0, {"drain": dice.choice(nodes), "for": f"{LONGEST}s"}),
        (dice.number(1, 2), {"crash": "leader", "for": "2s"}),
    ]


def _update(service: DrawnService, flags: str) -> Data:
    return {"docker": f"service update {flags} {service.name}"}


def _failure(service: DrawnService, slot: int) -> Data:
    return {"container": {"target": f"{service.name}.{slot}", "exit": 1}}


SEQUENCES: tuple[Callable[[Dice, DrawnService, Sequence[str]], Events], ...] = (
    _scale_down_unevenly,
    _fail_during_update,
    _fail_repeatedly,
    _change_ports,
    _move_with_secrets,
    _fail_over_during_drain,
)


def draw_sequences(dice: Dice, nodes: Sequence[str]) -> tuple[list[DrawnService], Events]:
    """Draw the service `s0` and the events for it; in half of all hunts also `s9` and its
    update."""
    service = DrawnService(0, {"image": "good:1", **_SETTINGS}, {"replicas": dice.number(1, 2)})
    events = dice.choice(SEQUENCES)(dice, service, nodes)
    own = dice.fork("update")
    if own.one_in(2):
        return [service], events
    updated = DrawnService(9, {"image": "good:1"})
    return [service, updated], [*events, *_update_in_steps(own, updated)]
