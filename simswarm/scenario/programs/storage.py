"""Summarizes where a service stores its data.

`service_data.py` defines which directories hold data.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Literal, NamedTuple

from simswarm.scenario.model import Scenario
from simswarm.scenario.model.applications import Application
from simswarm.scenario.programs.data_locations import Location, is_inside, locate_mount
from simswarm.scenario.programs.mount_contents import classify_mount
from simswarm.scenario.programs.service_data import (
    DataDirectory,
    ServiceData,
    find_changing_name_variable,
    find_service_data,
    has_changing_name,
    list_settings,
)
from simswarm.scenario.programs.services import KnownService
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.specs import ContainerSpec, Mount
from simswarm.worlds.sim.machine.known_images import KnownImage

_APPEND_ONLY = re.compile(r"""--appendonly\s+["']?yes""")
"""The flag with which Redis is told to keep every write, and so is more than a cache."""


class Data(NamedTuple):
    """A volume or host directory that is local to one node."""

    kind: Literal["volume", "directory", "unnamed volume"]
    name: str
    """The volume's name, the directory's path, or the mount point of an unnamed volume."""

    def __str__(self) -> str:
        if self.kind == "unnamed volume":
            return f"unnamed volume at {self.name}"
        return f"{self.kind} {format_directory(self.name)}"


class Storage(NamedTuple):
    """A summary of where a service stores its data."""

    data: ServiceData
    is_database: bool
    is_store: bool
    """True for a database, or another program that is known to hold state."""
    is_writable: bool
    """True if the service mounts a writable volume or host directory."""
    is_volume_missing: bool
    """True if the service stores its data in the container's filesystem instead of a volume."""
    local: tuple[Data, ...]
    """The data locations that stay behind when a task moves to another node."""
    read: tuple[Data, ...]
    """The node-local volumes and directories that the service mounts read-only."""
    uncertain_directories: tuple[str, ...]
    """The writable host directories that are assumed to hold no data, or to be shared."""
    seems_shared: bool = False
    """True if a data directory is assumed to be shared storage only because of its name."""
    has_data_mount: bool = False
    """True if the service has a writable volume or host directory that may hold data, whether
    node-local or shared.
    """
    lacks_hostname: bool = False
    """True if the data directory is named after a host name that changes with every task."""
    changing_name_variable: str | None = None
    """The variable that causes `lacks_hostname`, unless the cause is the `hostname` setting."""

    @property
    def is_exclusive(self) -> bool:
        """True if a second task on the service's volumes can damage its data."""
        return any(directory.is_exclusive for directory in self.data.persistent)

    @property
    def can_share_files(self) -> bool:
        """True unless the program is known to need a data directory for each of its tasks."""
        image = self.data.image
        return not image.is_exclusive and image.holds not in ("database", "store")

    @property
    def has_versioned_data(self) -> bool:
        """True if the service has data that an older version might misread or damage."""
        if self.is_volume_missing:
            return True
        if self.data.image.proxy or self.has_stateless_image or not self.has_data_mount:
            return False  # A proxy stores only certificates, in formats that don't change.
        return self.is_store or any(entry.content == "data" for entry in self.data.mounted)

    @property
    def has_stateless_image(self) -> bool:
        """True if the service's image is known to keep no state of its own."""
        return self.data.image.holds == "nothing"

    @property
    def unnamed(self) -> list[Data]:
        """The unnamed (anonymous) volumes, which a replacement task does not inherit."""
        return [data for data in self.local if data.kind == "unnamed volume"]


def infer_storage(service: KnownService, scenario: Scenario) -> Storage:
    """Return where a service keeps its data."""
    container = service.spec.task.container
    data = find_service_data(service.name, container, scenario)
    state = scenario.applications.get(service.name, Application()).state
    shared = () if scenario.audit is None else scenario.audit.shared
    writable: list[Location] = []
    read: list[Location] = []
    for mount in container.mounts:
        if (location := locate_mount(replace(mount, read_only=False), shared)) is not None:
            if classify_mount(mount, container) == "system" and not _holds_data(data, mount):
                continue
            is_served = data.image.holds == "nothing" and not _holds_data(data, mount)
            (read if mount.read_only or is_served else writable).append(location)
    # A cache that writes nothing to disk has no data to lose, even if it has a volume.
    is_cache = data.is_in_memory and state != "volume"
    mounted = [] if is_cache else [directory.location for directory in data.mounted]
    local = _list_local_data(mounted)
    uncertain_directories = tuple(
        location.name
        for location in writable
        if location.kind == "directory" and state != "none"
        if Data("directory", location.name) not in local
        if not any(is_inside(location.name, root) for root in shared)
    )
    needs_volume = state == "volume" or (state != "none" and _must_keep_data(service, data))
    # A program that can run from memory may only load its data from a read-only mount.
    must_write = data.image.holds in ("database", "store") and not data.image.in_memory_command
    is_unwritable = must_write and data.read_only_target is not None
    is_on_host_network = any(network.target == "host" for network in service.spec.task.networks)
    is_renamed = has_changing_name(data, container, is_on_host_network=is_on_host_network)
    return Storage(
        data=data,
        is_database=data.image.holds == "database",
        is_store=data.is_store,
        is_writable=bool(writable),
        is_volume_missing=is_unwritable or (bool(data.unmounted) if mounted else needs_volume),
        local=local,
        read=_list_local_data(read),
        uncertain_directories=uncertain_directories,
        seems_shared=any(location.is_assumed_shared for location in mounted),
        has_data_mount=bool(mounted),
        lacks_hostname=bool(mounted) and is_renamed,
        changing_name_variable=find_changing_name_variable(data, container),
    )


def _holds_data(data: ServiceData, mount: Mount) -> bool:
    return any(directory.location.mount == mount for directory in data.directories)


def _must_keep_data(service: KnownService, data: ServiceData) -> bool:
    """Return True if a service's program has data whose loss is not acceptable."""
    if not data.runs_server or "arbiter" in service.name:  # An arbiter only votes.
        return False
    container = service.spec.task.container
    if data.image.needs_volume:
        return not is_volume_optional(data.image, container)
    is_persistent = _APPEND_ONLY.search(" ".join((*container.command, *container.args)))
    return data.image.holds in ("database", "files") or bool(is_persistent and data.unmounted)


def is_volume_optional(image: KnownImage, container: ContainerSpec) -> bool:
    """Return True if a container's settings may keep its state elsewhere, or recreate it."""
    settings = list_settings(container)
    patterns = filter(None, (image.external_database, image.volume_optional_with))
    return any(re.match(pattern, setting) for pattern in patterns for setting in settings)


def _list_local_data(locations: Iterable[Location]) -> tuple[Data, ...]:
    local = (
        Data(location.kind, location.name)
        for location in locations
        if location.scope != "swarm" and location.kind != "unmounted"
    )
    return tuple(dict.fromkeys(local))


def describe_location(directory: DataDirectory) -> str:
    """Return the storage behind a data directory, such as `volume data`."""
    location = directory.location
    return f"{location.kind} {format_directory(location.name)}"


def format_directory(folder: str) -> str:
    """Return a directory as the stack file spells it, replacing the prefix `/stack/` with `./`."""
    return re.sub("^/stack/", "./", folder)
