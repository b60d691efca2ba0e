"""Check before a live run which parts of a scenario a live swarm can't carry out.

    faults      of links, power and disks (`fault_support.py`)
    unchanged   operator actions, docker command lines, notes
    containers  their images, applications and faults: `container_support.py`
    refused     plugins; privileged containers, unless the user allows them
    reported    settings that containers don't get (`live/container_settings.py`)

Errors stop `live run`; warnings don't.

Features that simulated runs don't support either are checked in `scenario/loading/supported.py`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from simswarm.docker.client.command import ScriptedCommand
from simswarm.docker.client.commands.image import ImageCommand
from simswarm.docker.client.commands.network import CreateNetworkCommand
from simswarm.docker.client.commands.service_logs import LogsCommand
from simswarm.docker.client.commands.stack import ConfigCommand
from simswarm.files.problems import Problem, sort_problems
from simswarm.files.yamltext import Path
from simswarm.live.bind_mounts import list_bind_sources
from simswarm.live.container_support import (
    check_container_support,
    check_in_memory_container_support,
    look_up_images,
)
from simswarm.live.docker_swarm.ipvs import check_without_ipvs
from simswarm.live.docker_swarm.limits import check_docker_swarm_support
from simswarm.live.fault_support import Finding, check_faults
from simswarm.live.masking import build_masker
from simswarm.live.options import LiveOptions
from simswarm.live.supervisor.state import NODE_NAME, NODE_NAME_HINT
from simswarm.runner.implied_settings import depends_on_gossip
from simswarm.runner.verdict.remark import Remark
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.references import collect_names
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.event import filter_action_keys
from simswarm.scenario.specs import list_services, list_stacks
from simswarm.swarm.agent.container import build_container_mounts
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.live.container_settings import ALLOW_FLAG, list_ignored_settings, privileges

MAX_RATE = 100
"""The maximum requests per second of a live flow; each request is a command to a host."""
LIVE_ACTIONS = filter_action_keys(
    lambda action: (
        action.runs == "anywhere" or isinstance(action.runs, actions.RequiresNodeContainers)
    )
)
UNSUPPORTED_SETTINGS = {
    "digests": "a live swarm has no registry, so it can't pin digests",
    "requests": "a live swarm receives requests only from `traffic`",
    "long_timers": "the timers of a live swarm can't be shortened",
    "volume_plugins": "volume plugins (CSI) can't be used live yet",
    "secret_drivers": "secret drivers can't be used live yet",
}
"""Maps each cluster setting that can't be used live to the reason."""
LOCAL_LOG_DRIVERS = ("", "json-file", "local", "none")
_INSPECT = re.compile(r"(?<!node )(?<!network )(?<!volume )(?<!secret )\binspect\b")


def check_live_support(
    reading: Reading,
    options: LiveOptions,
    has_image: Callable[[str], bool] | None = None,
    *,
    lacks_ipvs: bool = False,
) -> list[Problem]:
    """List the parts of a scenario that can't run live (errors) or act differently (warnings).

    Args:
        reading: The scenario with its positions in the file.
        options: The kind of swarm that would run it.
        has_image: Returns True if an engine has an image, and raises `UnusableImage` if the
            machines can't use it. If None, images aren't checked.
        lacks_ipvs: True if the kernel of a machine is known to have no IPVS.
    """
    found = [
        *_check_actions(reading.scenario, options),
        *_check_settings(reading.scenario, options),
    ]
    found += _check_swarm_kind(reading.scenario, options)
    if options.kind == "docker" and lacks_ipvs:
        found += check_without_ipvs(reading.scenario)
    if options.has_hosts and not options.allow_privileges:
        found += _check_privileges(reading.scenario)
    found += _check_traffic(reading.scenario, has_engine=options.has_hosts)
    replaced = None
    if has_image is not None:
        replaced, unusable = look_up_images(reading.scenario, has_image)
        found += unusable
    found += _check_containers(reading.scenario, options, replaced)
    problem = reading.document.problem
    mask = build_masker(reading.scenario).mask
    return sort_problems(
        problem(code, mask(message), path, mask(hint), key=True)
        for code, path, message, hint in found
    )


def list_live_remarks(
    scenario: Scenario, options: LiveOptions, replaced: list[str]
) -> list[Remark]:
    """Return the warnings of `check_live_support`, given the images replaced by the stub."""
    found = [*_check_actions(scenario, options), *_check_settings(scenario, options)]
    found += _check_swarm_kind(scenario, options)
    found += _check_containers(scenario, options, replaced)
    remarks = (
        Remark("stub-images" if code == "W404" else "live-deviation", "note", message)
        for code, _, message, _ in found
        if code.startswith("W")
    )
    return list(dict.fromkeys(remarks))


def _check_swarm_kind(scenario: Scenario, options: LiveOptions) -> Iterator[Finding]:
    if options.kind == "docker":
        yield from check_docker_swarm_support(scenario, list_services(scenario))
    yield from _check_ignored_settings(scenario, options)


def _check_actions(scenario: Scenario, options: LiveOptions) -> Iterator[Finding]:
    for index, event in enumerate(scenario.events):
        path: Path = ("events", index, event.verb)
        match event.action:
            case actions.Docker(command=line, parsed=(_, ImageCommand())):
                yield "E401", path, f"'{line}' is not supported in live runs", actions.NO_REGISTRY
            case actions.Docker(
                command=line, parsed=(_, CreateNetworkCommand(is_local=True, spec=spec))
            ) if spec.addresses is not None and spec.addresses.subnets:
                hint = "a live run creates no node-local networks, so their subnets have no effect"
                yield "E401", path, f"'{line}' is not supported in live runs", hint
            case actions.Docker(command=line) if _prints_secrets(event.action):
                message = (
                    f"the output of '{line}' will be in the run's bundle, and in a live run it can "
                    f"contain real passwords and secrets"
                )
                yield "W403", path, message, "read the trace before you share the bundle"


def _prints_secrets(action: actions.Docker) -> bool:
    """Return True if a command prints services' environment variables or container output."""
    match action.parsed:
        case (_, LogsCommand() | ConfigCommand()):
            return True
        case (_, ScriptedCommand()):
            return _INSPECT.search(action.command) is not None
    return False


def _check_settings(scenario: Scenario, options: LiveOptions) -> Iterator[Finding]:
    cluster = scenario.cluster
    yield from check_faults(scenario, options)
    if not cluster.lifeguard or (options.kind == "simswarm" and depends_on_gossip(scenario)):
        yield "E402", ("cluster",), "gossip can't be tuned or observed live", "simulate it"
    for name, message in UNSUPPORTED_SETTINGS.items():
        if getattr(cluster, name):
            yield "E402", ("cluster", name), message, ""
    if scenario.copy_of is not None:
        yield "E402", ("copy",), "'copy' is not supported in live runs", "remove it"
    if absent := ", ".join(scenario.absent_files):
        message = f"a live run needs the real content of the missing files {absent}"
        yield "E402", ("missing_files",), message, "create the files, or simulate the scenario"
    for name in ("secrets", "configs"):
        if getattr(cluster.existing, name):
            message = f"existing {name} can't be created live, because their content is unknown"
            yield "E402", ("cluster", "existing", name), message, "create them with docker events"
    for name, settings in cluster.nodes.items():
        if settings.folders is not None and not options.has_hosts:
            message = "'folders' needs real containers: in-memory containers have no files"
            yield "E402", ("cluster", "nodes", name, "folders"), message, "use a Docker engine"
    for name in collect_names(scenario).nodes:
        if not NODE_NAME.fullmatch(name):
            yield "E402", ("cluster",), f"a live node can't be called '{name}'", NODE_NAME_HINT
    for index, expectation in enumerate(scenario.expect):
        if expectation.data_kept is not None and not options.has_hosts:
            message = "'data_kept' needs real containers"
            yield "E402", ("expect", index, "data_kept"), message, "use a Docker engine"


def _check_traffic(scenario: Scenario, *, has_engine: bool) -> Iterator[Finding]:
    if scenario.traffic and not has_engine:
        yield "E402", ("traffic",), "requests need real containers", "use a Docker engine"
    for index, flow in enumerate(scenario.traffic):
        if flow.rate.interval < SECOND // MAX_RATE:
            message = f"the rate exceeds the live limit of {MAX_RATE} requests a second"
            yield "E402", ("traffic", index, "rate"), message, ""


def _check_containers(
    scenario: Scenario, options: LiveOptions, replaced: list[str] | None
) -> Iterator[Finding]:
    if options.has_hosts:
        return check_container_support(scenario, replaced)
    return check_in_memory_container_support(scenario)


def _check_privileges(scenario: Scenario) -> Iterator[Finding]:
    for path, service in list_services(scenario):
        container = service.task.container
        if asked := privileges(container.options, build_container_mounts(container)):
            message = (
                f"{_format_service_name(service.name)} requests privileged access to this machine: "
                f"{', '.join(asked)}"
            )
            yield "E404", path, message, f"if you trust the file, pass {ALLOW_FLAG}"


def _check_ignored_settings(scenario: Scenario, options: LiveOptions) -> Iterator[Finding]:
    if options.has_hosts:
        yield from _check_host_resources(scenario)
    if options.kind == "docker":
        return
    for path, service in list_services(scenario):
        if settings := ", ".join(list_ignored_settings(service.task)):
            yield (
                "W402",
                path,
                f"{_format_service_name(service.name)} runs live without {settings}",
                "",
            )
    for path, stack in list_stacks(scenario):
        for config in stack.config.services:
            keys = [key for key, _ in config.unused if not key.startswith("x-")]
            if "env_file" in keys:  # Its variables are in the service's environment by now.
                keys.remove("env_file")
            if config.oom_score_adj:  # Docker's client checks its value, and doesn't send it.
                keys.append("oom_score_adj")
            if keys:
                listed = ", ".join(f"'{key}'" for key in keys)
                yield (
                    "W402",
                    path,
                    f"{_format_service_name(config.name)} runs live without {listed}",
                    "",
                )


def _check_host_resources(scenario: Scenario) -> Iterator[Finding]:
    for path, service in list_services(scenario):
        called = _format_service_name(service.name)
        driver = service.task.log_driver
        if sources := ", ".join(list_bind_sources(service)):
            message = f"{called} mounts {sources} from its host, which has none of your files"
            yield "W401", path, message, "a host gets an empty directory; pass files as configs"
        if driver not in LOCAL_LOG_DRIVERS:
            message = f"{called} may not start: its log driver {driver} can't reach a log server"
            yield "W401", path, message, ""


def _format_service_name(service: str) -> str:
    return f"service '{service}'" if service else "a service"
