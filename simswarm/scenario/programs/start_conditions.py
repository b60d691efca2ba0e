"""Lists what a task needs to start on a real node, and what a simulation takes for granted.

Sources: moby daemon/commit.go (the image's health check), daemon/volume/mounts/linux_parser.go
(bind sources), daemon/container/container.go (log drivers); swarmkit manager/scheduler/filter.go.
"""

from __future__ import annotations

import re

from simswarm.scenario.model import Scenario
from simswarm.scenario.programs.data_locations import is_inside
from simswarm.scenario.programs.mount_contents import classify_mount
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.programs.storage import format_directory, infer_storage
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.worlds.sim.machine.folders import STANDARD_PATHS

_LOG_ADDRESS_OPTIONS = {
    "syslog": "syslog-address",
    "gelf": "gelf-address",
    "fluentd": "fluentd-address",
    "splunk": "splunk-url",
}
_DEFAULT_FLUENTD_ADDRESS = "localhost:24224"


def list_bind_sources(spec: ServiceSpec, scenario: Scenario) -> list[str]:
    """Return a service's bind sources, unless every node has them or `folders` lists them."""
    listed = [folder for folders in scenario.cluster.folders.values() for folder in folders]
    container = spec.task.container
    return [
        format_directory(mount.source)
        for mount in container.mounts
        if mount.kind == "bind" and classify_mount(mount, container) != "system"
        if not any(is_inside(mount.source, folder) for folder in (*STANDARD_PATHS, *listed))
    ]


def list_volume_drivers(spec: ServiceSpec, scenario: Scenario) -> list[str]:
    """Return the drivers of a stack's volumes that a service mounts, unless they are installed."""
    drivers = (dict(mount.options).get("driver", "") for mount in spec.task.container.mounts)
    installed = {name.removesuffix(":latest") for name in scenario.cluster.volume_plugins}
    return [
        name for name in drivers if name.removesuffix(":latest") not in ("", "local", *installed)
    ]


def list_log_servers(spec: ServiceSpec) -> list[str]:
    """Return the host and port to which a service's log driver connects when a container starts."""
    driver = spec.task.log_driver
    options = dict(spec.task.container.options.log_options)
    if driver not in _LOG_ADDRESS_OPTIONS or options.get("fluentd-async", "").lower() == "true":
        return []
    default = _DEFAULT_FLUENTD_ADDRESS if driver == "fluentd" else ""
    address = options.get(_LOG_ADDRESS_OPTIONS[driver], default)
    # A user or a path may hold a password, and a Unix socket has no host.
    host = re.sub(r"^(\w+://)?(.*@)?|[/?].*", "", address)
    return [host] if host else []


def list_files_for_each_node(
    service: KnownService, services: Services, scenario: Scenario
) -> list[str]:
    """Return what a further replica needs on its node, although the stack doesn't put it there."""
    volumes = list_unwritten_volumes(service, services, scenario)
    return [*list_bind_sources(service.spec, scenario), *(f"the volume {name}" for name in volumes)]


def list_unwritten_volumes(
    service: KnownService, services: Services, scenario: Scenario
) -> list[str]:
    """Return the local volumes that a service only reads, and that no service writes."""
    if not any(mount.kind == "volume" for mount in service.spec.task.container.mounts):
        return []
    read = [data.name for data in infer_storage(service, scenario).read if data.kind == "volume"]
    written = {
        mount.source
        for other in (services if read else ())
        for spec in other.versions
        for mount in spec.task.container.mounts
        if not mount.read_only
    }
    return [name for name in read if name not in written]
