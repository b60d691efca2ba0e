"""Predicts from service specs that two servers will use one data directory at the same time.

Runs detect the same in `runner/state/data_use.py`.
"""

from __future__ import annotations

import re

from simswarm.scenario.programs.service_data import DataDirectory, ServiceData
from simswarm.swarm.model.specs import Global, Replicated, ServiceSpec, UpdateOrder

_PER_TASK = re.compile(r"\.Task\.(ID|Name)")
_PER_SLOT = re.compile(r"\.Task\.")
_PER_NODE = re.compile(r"\.Node\.")
_BLOCK_STORAGE = re.compile(
    r"ebs|rbd|dobs|cinder|gcepd|azureud|scaleio|hetzner|linode|linstor|pxd|portworx|vsphere|iscsi"
)
"""The volume plugins whose disks are attached to only one node at a time."""


def _list_exclusive_directories(data: ServiceData) -> list[DataDirectory]:
    return [
        directory
        for directory in data.persistent
        if directory.is_exclusive and not _PER_TASK.search(directory.location.address)
    ]


def _is_on_all_nodes(directory: DataDirectory) -> bool:
    location = directory.location
    return location.scope == "swarm" and not _PER_NODE.search(location.address)


def find_directory_shared_in_updates(
    spec: ServiceSpec, data: ServiceData, *, may_share_node: bool
) -> DataDirectory | None:
    """Return an exclusive directory that an old and a new task can use at once, if there is one."""
    if spec.update is None or spec.update.order != UpdateOrder.START_FIRST:
        return None
    directories = _list_exclusive_directories(data)
    return next((entry for entry in directories if may_share_node or _is_on_all_nodes(entry)), None)


def find_directory_shared_by_replicas(
    spec: ServiceSpec, data: ServiceData, *, must_share_node: bool
) -> DataDirectory | None:
    """Return an exclusive directory that several replicas of a service use, if there is one."""
    has_replicas = isinstance(spec.mode, Replicated) and spec.mode.replicas > 1
    if not (has_replicas or isinstance(spec.mode, Global)):
        return None
    for directory in _list_exclusive_directories(data):
        is_reached = _is_on_all_nodes(directory) or (has_replicas and must_share_node)
        if is_reached and not _PER_SLOT.search(directory.location.address):
            return directory
    return None


def find_directory_shared_in_failover(data: ServiceData) -> DataDirectory | None:
    """Return an exclusive directory that tasks on two nodes can mount at once, if there is one."""
    for directory in filter(_is_on_all_nodes, _list_exclusive_directories(data)):
        mount = directory.location.mount
        driver = "" if mount is None else mount.driver or dict(mount.options).get("driver", "")
        if not _BLOCK_STORAGE.search(driver):
            return directory
    return None


def find_directory_shared_by_services(
    first: ServiceData, second: ServiceData, *, may_share_node: bool
) -> DataDirectory | None:
    """Return a directory that the servers of two services both need exclusively, if any."""
    for own in _list_exclusive_directories(first):
        for other in _list_exclusive_directories(second):
            is_same = own.is_exact and other.is_exact and own.has_same_files(other)
            is_reached = may_share_node or _is_on_all_nodes(own)
            if is_same and is_reached and ".Service." not in own.location.address:
                return own
    return None
