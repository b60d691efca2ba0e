"""Checks before a live run which parts of a scenario a live swarm can't carry out.

    crash       SIGKILL of the process and of its containers
    pause       SIGSTOP of the process
    partition, link, heal       in each node's transport
    unchanged   operator actions, docker command lines, notes
    container   with exit code 137: SIGKILL
    refused     faults of images, disks and clocks; settings of simulated nodes and networks

Errors stop `live run`; warnings don't.

Not here: running it (`live.py`), what no run supports yet (`scenario/loading/supported.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from simswarm.base.time import SECOND
from simswarm.live.engine import real_image
from simswarm.runner.simulation import asks_about_gossip
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.references import names_of
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.cluster import Network, NodeSettings
from simswarm.scenario.text.errors import Problem, sorted_problems
from simswarm.scenario.text.positions import Path
from simswarm.sim.traffic.requests import BY_PORT

KILLED = 137
MAX_RATE = 100
"""Requests per second; each new connection costs a call to the engine."""
CAN_DO = (
    "deploy update scale rollback remove drain pause_node activate label docker · "
    "promote demote join leave · "
    "crash (SIGKILL) restart pause (SIGSTOP) resume · partition link heal · "
    "container (exit 137) · note · traffic (HTTP)"
)
UNSUPPORTED_ACTIONS = {
    "call": "a recorded request names the ids of its simulated swarm",
    "disk": "a real disk can't be made wrong",
    "clock": "this machine has one clock",
    "image": "real images behave as they do; let another image stand in for it under x-live",
}
"""Action → reason."""
UNSUPPORTED_SETTINGS = {
    "between_zones": "a live swarm's zones are on one machine",
    "volume_plugins": "volume plugins (CSI) can't be used live yet",
    "secret_drivers": "secret drivers can't be used live yet",
}
"""Setting of the cluster → reason."""
_Finding = tuple[str, Path, str, str]
"""Code, place, message and hint."""


def check_live(reading: Reading, has_image: Callable[[str], bool] | None) -> list[Problem]:
    """List the parts of a scenario that can't run live (errors) or act differently (warnings).

    Args:
        reading: The scenario with its positions in the file.
        has_image: Tells if the engine has an image; None: there is no real engine.
    """
    found = [*_actions(reading.scenario), *_settings(reading.scenario)]
    found += _traffic(reading.scenario, has_engine=has_image is not None)
    if has_image is not None:
        found += _missing_images(reading.scenario, has_image)
    problem = reading.document.problem
    return sorted_problems(
        problem(code, message, path, hint, key=True) for code, path, message, hint in found
    )


def _actions(scenario: Scenario) -> Iterator[_Finding]:
    for index, event in enumerate(scenario.events):
        path: Path = ("events", index, event.verb)
        match event.action:
            case _ if event.verb in UNSUPPORTED_ACTIONS:
                yield (
                    "E401",
                    path,
                    f"'{event.verb}' can't be done live",
                    UNSUPPORTED_ACTIONS[event.verb],
                )
            case actions.Partition(only=tuple()) | actions.LinkFault(only=tuple()):
                hint = "a live fault affects all kinds of traffic"
                yield "E401", (*path, "only"), "'only' can't be done live", hint
            case actions.Crash(containers="stop"):
                message = "a live node has no dockerd that could stop its containers later"
                yield "E401", path, message, "containers: run"
            case actions.Crash(graceful=True):
                yield "E401", path, "a live node can only be killed", "lose: nothing"
            case actions.Crash(lose="unsynced"):
                message = "a killed process loses no writes: 'lose: unsynced' acts like 'nothing'"
                yield "W401", path, message, ""
            case actions.ExitContainer(exit=code) if code != KILLED:
                message = f"a real container can't be told to exit with code {code}"
                yield "E401", path, message, f"exit: {KILLED} is SIGKILL"


def _settings(scenario: Scenario) -> Iterator[_Finding]:
    cluster = scenario.cluster
    if cluster.network not in (Network(profile="lan"), Network(profile="perfect")):
        message = "a live swarm's network is this machine's loopback"
        yield "E402", ("cluster", "network"), message, "use a link event"
    if not cluster.lifeguard or asks_about_gossip(scenario):
        yield "E402", ("cluster",), "gossip can't be tuned or observed live", "simulate it"
    for name, message in UNSUPPORTED_SETTINGS.items():
        if getattr(cluster, name):
            yield "E402", ("cluster", name), message, ""
    for name in ("secrets", "configs"):
        if getattr(cluster.existing, name):
            message = f"the content of existing {name} isn't known"
            yield "E402", ("cluster", "existing", name), message, "create them with docker events"
    for name, settings in cluster.nodes.items():
        if settings.service_time:
            path: Path = ("cluster", "nodes", name, "service_time")
            yield "E402", path, "the duration of steps can't be set in live runs", ""
        if settings.clock != NodeSettings().clock:
            yield "E402", ("cluster", "nodes", name, "clock"), UNSUPPORTED_ACTIONS["clock"], ""
    if scenario.images:
        message = "'images' has no effect live: real images behave as they do"
        yield "W401", ("images",), message, ""


def _traffic(scenario: Scenario, *, has_engine: bool) -> Iterator[_Finding]:
    if scenario.traffic and not has_engine:
        yield "E402", ("traffic",), "requests need real containers", "use a Docker engine"
    for index, flow in enumerate(scenario.traffic):
        if flow.rate.interval < SECOND // MAX_RATE:
            message = f"a live flow has at most {MAX_RATE} requests a second"
            yield "E402", ("traffic", index, "rate"), message, ""
        if flow.via not in BY_PORT and flow.source in names_of(scenario).nodes:
            message = "a live client on a node can't be attached to a network"
            yield "E402", ("traffic", index, "from"), message, "name a service, or leave it out"


def _missing_images(scenario: Scenario, has_image: Callable[[str], bool]) -> Iterator[_Finding]:
    available: dict[str, bool] = {}
    for path, name in _images(scenario):
        real = real_image(name, scenario.x_live.images)
        if real not in available:
            available[real] = has_image(real)
            if not available[real]:
                suffix = f" (for {name})" if real != name else ""
                hint = f'nothing is pulled: x-live: {{images: {{"{name}": …}}}}'
                yield "E403", path, f"the engine has no image {real}{suffix}", hint


def _images(scenario: Scenario) -> Iterator[tuple[Path, str]]:
    """Yield every image that may run, with its path in the scenario."""
    for service in scenario.services:
        yield ("stack",), service.task.container.image
    for index, event in enumerate(scenario.events):
        path: Path = ("events", index, event.verb)
        action = event.action
        if isinstance(action, actions.Deploy):
            for service in action.stack.services:
                yield path, service.task.container.image
        elif isinstance(action, actions.Update) and action.image is not None:
            yield path, action.image
