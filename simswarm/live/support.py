"""Checks before a live run which parts of a scenario a live swarm can't carry out.

    faults      of links, power and disks (`fault_support.py`)
    unchanged   operator actions, docker command lines, notes
    containers  their images, applications and faults: `container_support.py`
    refused     plugins; containers with power over the host, unless the user allows them
    reported    settings that containers don't get (`live/container_settings.py`)

Errors stop `live run`; warnings don't.

Not here: running it (`runner.py`), what no run supports yet (`scenario/loading/supported.py`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from simswarm.docker.client.command import Scripted
from simswarm.docker.client.commands.image import ImageCommand
from simswarm.docker.client.commands.service_logs import LogsCommand
from simswarm.docker.client.commands.stack import ConfigCommand
from simswarm.files.problems import Problem, sorted_problems
from simswarm.files.yamltext import Path
from simswarm.live.container_support import (
    container_findings,
    findings_without_hosts,
    stand_ins,
)
from simswarm.live.docker_swarm.limits import docker_findings
from simswarm.live.fault_support import Finding, check_faults
from simswarm.live.folders import bind_sources
from simswarm.live.options import LiveOptions
from simswarm.live.specs import services_of, stacks_of
from simswarm.live.supervisor.state import NODE_NAME, NODE_NAME_HINT
from simswarm.runner.simulation import asks_about_gossip
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.references import names_of
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.event import select_verbs
from simswarm.swarm.agent.container import container_mounts
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.live.container_settings import ALLOW_FLAG, left_out, privileges

MAX_RATE = 100
"""Requests per second; each one is an order to a host."""
LIVE_ACTIONS = select_verbs(
    lambda action: action.runs == "anywhere" or isinstance(action.runs, actions.NeedsHosts)
)
UNSUPPORTED_SETTINGS = {
    "digests": "a live swarm has no registry, so it can't pin digests",
    "long_timers": "the timers of a live swarm can't be shortened",
    "volume_plugins": "volume plugins (CSI) can't be used live yet",
    "secret_drivers": "secret drivers can't be used live yet",
}
"""Setting of the cluster → reason."""
LOCAL_LOG_DRIVERS = ("", "json-file", "local", "none")
_INSPECT = re.compile(r"(?<!node )(?<!network )(?<!volume )(?<!secret )\binspect\b")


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
    found += _of_kind(reading.scenario, options)
    if options.has_hosts and not options.allow_privileges:
        found += _privileges(reading.scenario)
    found += _traffic(reading.scenario, has_engine=options.has_hosts)
    replaced = None if has_image is None else stand_ins(reading.scenario, has_image)
    found += _containers(reading.scenario, options, replaced)
    problem = reading.document.problem
    return sorted_problems(
        problem(code, message, path, hint, key=True) for code, path, message, hint in found
    )


def live_differences(scenario: Scenario, options: LiveOptions, replaced: list[str]) -> list[str]:
    """Return the warnings of `check_live` as texts, for a run in which the stand-in has replaced
    these images."""
    found = [*_actions(scenario, options), *_settings(scenario, options)]
    found += _of_kind(scenario, options)
    found += _containers(scenario, options, replaced)
    return list(dict.fromkeys(message for code, _, message, _ in found if code.startswith("W")))


def _of_kind(scenario: Scenario, options: LiveOptions) -> Iterator[Finding]:
    if options.kind == "docker":
        yield from docker_findings(scenario, services_of(scenario))
    yield from _left_out(scenario, options)


def _actions(scenario: Scenario, options: LiveOptions) -> Iterator[Finding]:
    for index, event in enumerate(scenario.events):
        path: Path = ("events", index, event.verb)
        match event.action:
            case actions.Docker(command=line, parsed=(_, ImageCommand())):
                yield "E401", path, f"'{line}' can't be done live", actions.NO_REGISTRY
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


def _settings(scenario: Scenario, options: LiveOptions) -> Iterator[Finding]:
    cluster = scenario.cluster
    yield from check_faults(scenario, options)
    if not cluster.lifeguard or (options.kind == "simswarm" and asks_about_gossip(scenario)):
        yield "E402", ("cluster",), "gossip can't be tuned or observed live", "simulate it"
    for name, message in UNSUPPORTED_SETTINGS.items():
        if getattr(cluster, name):
            yield "E402", ("cluster", name), message, ""
    if scenario.copy_of is not None:
        yield "E402", ("copy",), "a real swarm can't be given another one's state", "remove it"
    for name in ("secrets", "configs"):
        if getattr(cluster.existing, name):
            message = f"the content of existing {name} isn't known"
            yield "E402", ("cluster", "existing", name), message, "create them with docker events"
    for name, settings in cluster.nodes.items():
        if settings.folders is not None and not options.has_hosts:
            message = "containers in memory have no files"
            yield "E402", ("cluster", "nodes", name, "folders"), message, "use a Docker engine"
    for name in names_of(scenario).nodes:
        if not NODE_NAME.fullmatch(name):
            yield "E402", ("cluster",), f"a live node can't be called '{name}'", NODE_NAME_HINT
    for index, expectation in enumerate(scenario.expect):
        if expectation.data_kept is not None and not options.has_hosts:
            message = "'data_kept' needs real containers"
            yield "E402", ("expect", index, "data_kept"), message, "use a Docker engine"


def _traffic(scenario: Scenario, *, has_engine: bool) -> Iterator[Finding]:
    if scenario.traffic and not has_engine:
        yield "E402", ("traffic",), "requests need real containers", "use a Docker engine"
    for index, flow in enumerate(scenario.traffic):
        if flow.rate.interval < SECOND // MAX_RATE:
            message = f"a live flow has at most {MAX_RATE} requests a second"
            yield "E402", ("traffic", index, "rate"), message, ""


def _containers(
    scenario: Scenario, options: LiveOptions, replaced: list[str] | None
) -> Iterator[Finding]:
    if options.has_hosts:
        return container_findings(scenario, replaced)
    return findings_without_hosts(scenario)


def _privileges(scenario: Scenario) -> Iterator[Finding]:
    for path, service in services_of(scenario):
        container = service.task.container
        if asked := privileges(container.options, container_mounts(container)):
            message = (
                f"{_called(service.name)} asks for power over this machine: {', '.join(asked)}"
            )
            yield "E404", path, message, f"if you trust the file, pass {ALLOW_FLAG}"


def _left_out(scenario: Scenario, options: LiveOptions) -> Iterator[Finding]:
    if options.has_hosts:
        yield from _missing_in_hosts(scenario)
    if options.kind == "docker":
        return
    for path, service in services_of(scenario):
        if settings := ", ".join(left_out(service.task)):
            yield "W402", path, f"{_called(service.name)} runs live without {settings}", ""
    for path, stack in stacks_of(scenario):
        for config in stack.config.services:
            keys = [key for key, _ in config.unused if not key.startswith("x-")]
            if "env_file" in keys:  # Its variables are in the service's environment by now.
                keys.remove("env_file")
            if config.oom_score_adj:  # Docker's client checks its value, and doesn't send it.
                keys.append("oom_score_adj")
            if keys:
                listed = ", ".join(f"'{key}'" for key in keys)
                yield "W402", path, f"{_called(config.name)} runs live without {listed}", ""


def _missing_in_hosts(scenario: Scenario) -> Iterator[Finding]:
    for path, service in services_of(scenario):
        called, driver = _called(service.name), service.task.log_driver
        if sources := ", ".join(bind_sources(service)):
            message = f"{called} mounts {sources} from its host, which lacks this machine's files"
            yield "W401", path, message, "a host gets an empty folder; pass files as configs"
        if driver not in LOCAL_LOG_DRIVERS:
            message = f"{called} may not start: its log driver {driver} reaches no server in a host"
            yield "W401", path, message, ""


def _called(service: str) -> str:
    return f"service '{service}'" if service else "a service"
