"""Checks before a live run which parts of a scenario a live swarm can't carry out.

    crash       SIGKILL of the process and of its containers
    pause       SIGSTOP of the process
    partition, link, heal       in each node's transport
    unchanged   operator actions, docker command lines, notes
    container   with exit code 137: SIGKILL
    refused     faults of images, disks and clocks; settings of simulated nodes and networks;
                containers with power over the host, unless the user allows them
    reported    settings that containers don't get (`live/container_settings.py`)

Errors stop `live run`; warnings don't.

Not here: running it (`live.py`), what no run supports yet (`scenario/loading/supported.py`).
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable, Iterator

from simswarm.docker.client.command import Scripted
from simswarm.docker.client.commands.service import CreateCommand, UpdateCommand
from simswarm.docker.client.commands.service_logs import LogsCommand
from simswarm.docker.client.commands.stack import ConfigCommand
from simswarm.docker.client.spec_changes import ServiceChange, changed_service
from simswarm.docker.errors import Refusal
from simswarm.problems import Problem, sorted_problems
from simswarm.runner.live.options import LiveOptions
from simswarm.runner.simulation import asks_about_gossip
from simswarm.scenario.inference import infer
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.references import names_of
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.cluster import Network, NodeSettings
from simswarm.scenario.model.stack import Stack
from simswarm.swarm.agent.container import container_mounts
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.specs import ContainerSpec, ServiceSpec, TaskSpec
from simswarm.worlds.live.container_settings import ALLOW_FLAG, left_out, privileges
from simswarm.worlds.live.engine import real_image
from simswarm.worlds.live.supervisor.state import NODE_NAME, NODE_NAME_HINT
from simswarm.yamltext import Path

KILLED = 137
MAX_RATE = 100
"""Requests per second; each one is an order to a host."""
CAN_DO = (
    "deploy update scale rollback remove drain pause_node activate label docker · "
    "promote demote join leave · "
    "crash (SIGKILL) restart pause (SIGSTOP) resume · partition link heal · "
    "container (exit 137) · note · traffic (HTTP)"
)
UNSUPPORTED_ACTIONS = {
    "call": "a recorded request names the ids of its simulated swarm",
    "patch": "a live node can't be shut down in order; use drain, crash and activate",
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
_INSPECT = re.compile(r"(?<!node )(?<!network )(?<!volume )(?<!secret )\binspect\b")
_Finding = tuple[str, Path, str, str]
"""Code, place, message and hint."""


def check_live(
    reading: Reading, options: LiveOptions, has_image: Callable[[str], bool] | None = None
) -> list[Problem]:
    """List the parts of a scenario that can't run live (errors) or act differently (warnings).

    Args:
        reading: The scenario with its positions in the file.
        options: The kind of swarm that would run it.
        has_image: Tells if the engine has an image; None: images aren't checked.
    """
    found = [*_actions(reading.scenario, options), *_settings(reading.scenario, options)]
    found += _left_out(reading.scenario)
    found += _applications(reading.scenario)
    if options.has_hosts and not options.allow_privileges:
        found += _privileges(reading.scenario)
    found += _traffic(reading.scenario, has_engine=options.has_hosts)
    if has_image is not None:
        found += _missing_images(reading.scenario, has_image)
    problem = reading.document.problem
    return sorted_problems(
        problem(code, message, path, hint, key=True) for code, path, message, hint in found
    )


def live_differences(scenario: Scenario, options: LiveOptions) -> list[str]:
    """Return the warnings of `check_live` as texts, for a run's result."""
    found = [*_actions(scenario, options), *_settings(scenario, options), *_left_out(scenario)]
    found += [*_applications(scenario), *_traffic(scenario, has_engine=options.has_hosts)]
    return list(dict.fromkeys(message for code, _, message, _ in found if code.startswith("W")))


def _actions(scenario: Scenario, options: LiveOptions) -> Iterator[_Finding]:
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
            case actions.Crash(lose="unsynced") if "lose" in event.action.model_fields_set:
                message = "a killed process loses no writes: 'lose: unsynced' acts like 'nothing'"
                yield "W401", path, message, ""
            case actions.ContainerFault(unhealthy=True):
                message = "a real container can't be told to fail its health check"
                yield "E401", path, message, f"exit: {KILLED} is SIGKILL"
            case actions.ContainerFault(exit_code=code) if code != KILLED:
                message = f"a real container can't be told to exit with code {code}"
                yield "E401", path, message, f"exit: {KILLED} is SIGKILL"
            case actions.Docker(command=line) if _prints_secrets(event.action):
                message = (
                    f"the output of '{line}' will be in the run's bundle, and in a live run it can "
                    f"contain real passwords and secrets"
                )
                yield "W403", path, message, "read the trace before you share the bundle"


def _prints_secrets(action: actions.Docker) -> bool:
    """True if a command prints the variables of services, or the output of containers."""
    match action.parsed:
        case (_, LogsCommand() | ConfigCommand()):
            return True
        case (_, Scripted()):
            return _INSPECT.search(action.command) is not None
    return False


def _settings(scenario: Scenario, options: LiveOptions) -> Iterator[_Finding]:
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
        if settings.folders is not None:
            message = "all live nodes have the folders of this machine"
            yield "E402", ("cluster", "nodes", name, "folders"), message, "simulate it"
        if settings.clock != NodeSettings().clock:
            yield "E402", ("cluster", "nodes", name, "clock"), UNSUPPORTED_ACTIONS["clock"], ""
    for name in names_of(scenario).nodes:
        if not NODE_NAME.fullmatch(name):
            yield "E402", ("cluster",), f"a live node can't be called '{name}'", NODE_NAME_HINT
    for index, expectation in enumerate(scenario.expect):
        if expectation.data_kept is not None and not options.has_hosts:
            message = "'data_kept' needs real containers"
            yield "E402", ("expect", index, "data_kept"), message, "use a Docker engine"
    if scenario.images:
        message = "'images' has no effect live: real images behave as they do"
        yield "W401", ("images",), message, ""


def _traffic(scenario: Scenario, *, has_engine: bool) -> Iterator[_Finding]:
    if scenario.traffic and not has_engine:
        yield "E402", ("traffic",), "requests need real containers", "use a Docker engine"
    for index, flow in enumerate(infer(scenario).flows):
        if flow.rate.interval < SECOND // MAX_RATE:
            message = f"a live flow has at most {MAX_RATE} requests a second"
            yield "E402", ("traffic", index, "rate"), message, ""
        if flow.service is None and flow.through is not None:
            message = (
                f"the proxy '{flow.through}' can't ask the managers for labels: simswarm follows "
                f"the selector as its 'resolve' allows, and names the service in each request"
            )
            yield "W401", ("traffic", index, "to"), message, ""


def _applications(scenario: Scenario) -> Iterator[_Finding]:
    """Refuse the written models of applications, and report the inferred ones."""
    inferred = infer(scenario)
    if scenario.applications:
        message = "'applications' can't be used live: real containers decide what they call"
        yield "E402", ("applications",), message, "leave it out, or simulate the scenario"
    elif callers := [name for name, one in inferred.applications.items() if one.calls]:
        message = f"the calls of {', '.join(callers)} aren't modelled live: real containers decide"
        yield "W401", ("traffic",), message, ""


def _missing_images(scenario: Scenario, has_image: Callable[[str], bool]) -> Iterator[_Finding]:
    available: dict[str, bool] = {}
    for path, service in _services(scenario):
        name = service.task.container.image
        real = real_image(name, scenario.x_live.images)
        if name and real not in available:
            available[real] = has_image(real)
            if not available[real]:
                suffix = f" (for {name})" if real != name else ""
                hint = f'nothing is pulled: x-live: {{images: {{"{name}": …}}}}'
                yield "E403", path, f"the engine has no image {real}{suffix}", hint


def _privileges(scenario: Scenario) -> Iterator[_Finding]:
    for path, service in _services(scenario):
        container = service.task.container
        if asked := privileges(container.options, container_mounts(container)):
            message = (
                f"{_called(service.name)} asks for power over this machine: {', '.join(asked)}"
            )
            yield "E404", path, message, f"if you trust the file, pass {ALLOW_FLAG}"


def _left_out(scenario: Scenario) -> Iterator[_Finding]:
    for path, service in _services(scenario):
        if settings := ", ".join(left_out(service.task)):
            yield "W402", path, f"{_called(service.name)} runs live without {settings}", ""
    for path, stack in _stacks(scenario):
        for config in stack.config.services:
            keys = [key for key, _ in config.unused if not key.startswith("x-")]
            if "env_file" in keys:  # Its variables are in the service's environment by now.
                keys.remove("env_file")
            if config.oom_score_adj:
                keys.append("oom_score_adj")
            if keys:
                listed = ", ".join(f"'{key}'" for key in keys)
                yield "W402", path, f"{_called(config.name)} runs live without {listed}", ""


def _called(service: str) -> str:
    return f"service '{service}'" if service else "a service"


def _stacks(scenario: Scenario) -> Iterator[tuple[Path, Stack]]:
    """Yield every stack that may be deployed, with its path in the scenario."""
    for stack in scenario.stack:
        yield ("stack",), stack
    for index, event in enumerate(scenario.events):
        match event.action:
            case actions.Deploy(stack=stack) | actions.Docker(stack=Stack() as stack):
                yield ("events", index, event.verb), stack


def _services(scenario: Scenario) -> Iterator[tuple[Path, ServiceSpec]]:
    """Yield every service that may run, with its path in the scenario.

    An update yields a service that has only what the update sets; its image may be empty.
    """
    for path, stack in _stacks(scenario):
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
