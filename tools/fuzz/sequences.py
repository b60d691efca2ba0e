"""Generates a service together with a sequence of events that exercises its settings.

Settings and commands that are drawn independently rarely interact. A restart window, for example,
has an effect only if tasks of one slot fail several times, some seconds apart.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from simswarm.runner.faults.random_stream import RandomStream
from tools.fuzz.services import CONFIGS, FAILURE_RATIOS, SECRETS, Data, DrawnService

Events = list[tuple[int, Data]]
"""Events, each with its delay in seconds."""
MAX_SEQUENCE_SECONDS = 16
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
"""Settings that only need to be passed through to the containers."""


def _scale_down_unevenly(rng: RandomStream, service: DrawnService, nodes: Sequence[str]) -> Events:
    """Generate events that drain a node and then scale down the unevenly spread service."""
    service.deploy["replicas"] = count = len(nodes)
    service.deploy["restart_policy"] = {"delay": "0s"}
    if rng.one_in(2):
        service.placement["max_replicas_per_node"] = 1
    return [
        (0, {"drain": rng.choice(nodes), "for": f"{rng.number(3, 10)}s"}),
        (rng.number(2, 6), {"scale": {service.name: count + rng.choice((-1, -1, 2))}}),
        (12, {"scale": {service.name: count - 2}}),
    ]


def _fail_during_update(rng: RandomStream, service: DrawnService, nodes: Sequence[str]) -> Events:
    service.deploy["replicas"] = 4
    service.deploy["update_config"] = {
        "parallelism": rng.choice((0, 2)),
        "monitor": "12s",
        "max_failure_ratio": rng.choice(FAILURE_RATIOS),
        "failure_action": rng.choice(("pause", "rollback")),
    }
    slots = rng.sample((1, 2, 3, 4), rng.number(1, 3))
    failures = [(rng.number(6, 12), _build_container_exit_event(service, slot)) for slot in slots]
    return [(0, _build_update_event(service, "--image good:2")), *failures]


def _draw_rolling_update(rng: RandomStream, service: DrawnService) -> Events:
    """Generate a rolling update of a service, often to a broken or missing image."""
    service.deploy["replicas"] = rng.number(1, 3)
    for key in ("update_config", "rollback_config"):
        service.deploy[key] = {
            "parallelism": rng.number(1, 2),
            "delay": rng.choice(("0s", "1s")),
            "monitor": rng.choice(("1s", "3s")),
            "order": rng.choice(("start-first", "start-first", "stop-first")),
            "failure_action": rng.choice(("pause", "continue")),
        }
    if rng.one_in(3):
        service.deploy["update_config"]["failure_action"] = "rollback"
    image = rng.choice(("broken:1", "absent:1", "good:2"))
    undo = [(rng.number(5, 10), {"rollback": service.name})] if rng.one_in(3) else []
    return [(0, _build_update_event(service, f"--image {image}")), *undo]


def _fail_tasks_repeatedly(
    rng: RandomStream, service: DrawnService, nodes: Sequence[str]
) -> Events:
    service.deploy["restart_policy"] = {
        "delay": rng.choice(("0s", "1s")),
        "max_attempts": rng.number(1, 2),
        "window": rng.choice(("2s", "4s", "8s")),
    }
    return [
        (delay, _build_container_exit_event(service, 1))
        for delay in range(0, MAX_SEQUENCE_SECONDS, rng.number(3, 7))
    ]


def _change_ports(rng: RandomStream, service: DrawnService, nodes: Sequence[str]) -> Events:
    """Generate updates that add or remove ports on a service with a dynamically assigned port."""
    service.content["ports"] = [{"target": 80}, {"target": 90, "published": 8090}]
    changes = ("--publish-rm 90 --publish-add 8091:91", "--publish-add 92", "--publish-rm 90")
    return [
        (rng.number(0, 10), _build_update_event(service, flag)) for flag in rng.sample(changes, 2)
    ]


def _reschedule_tasks_with_secrets(
    rng: RandomStream, service: DrawnService, nodes: Sequence[str]
) -> Events:
    """Generate events that scale and reschedule a service whose tasks share secrets and configs."""
    service.content |= {"secrets": list(SECRETS), "configs": rng.subset(CONFIGS)}
    return [
        (0, {"scale": {service.name: len(nodes) + 2}}),
        (rng.number(2, 10), {"drain": rng.choice(nodes), "for": "3s"}),
        (7, _build_container_exit_event(service, 1)),
        (MAX_SEQUENCE_SECONDS - 2, {"scale": {service.name: len(nodes)}}),
    ]


def _fail_over_during_drain(
    rng: RandomStream, service: DrawnService, nodes: Sequence[str]
) -> Events:
    """Crash the leader during a drain, so that the new leader finds tasks on a drained node."""
    service.deploy = {"mode": rng.choice(("global", "global-job", "replicated-job"))}
    return [
        (0, {"drain": rng.choice(nodes), "for": f"{MAX_SEQUENCE_SECONDS}s"}),
        (rng.number(1, 2), {"crash": "leader", "for": "2s"}),
    ]


def _build_update_event(service: DrawnService, flags: str) -> Data:
    return {"docker": f"service update {flags} {service.name}"}


def _build_container_exit_event(service: DrawnService, slot: int) -> Data:
    return {"container": {"target": f"{service.name}.{slot}", "exit": 1}}


SEQUENCES: tuple[Callable[[RandomStream, DrawnService, Sequence[str]], Events], ...] = (
    _scale_down_unevenly,
    _fail_during_update,
    _fail_tasks_repeatedly,
    _change_ports,
    _reschedule_tasks_with_secrets,
    _fail_over_during_drain,
)


def draw_services_with_events(
    rng: RandomStream, nodes: Sequence[str]
) -> tuple[list[DrawnService], Events]:
    """Generate one or two services, and a sequence of events that exercises their settings.

    The service `s0` is always generated. Half of all runs also get the service `s9` and an update
    of it.
    """
    service = DrawnService(0, {"image": "good:1", **_SETTINGS}, {"replicas": rng.number(1, 2)})
    events = rng.choice(SEQUENCES)(rng, service, nodes)
    update_rng = rng.fork("update")
    if update_rng.one_in(2):
        return [service], events
    updated = DrawnService(9, {"image": "good:1"})
    return [service, updated], [*events, *_draw_rolling_update(update_rng, updated)]
