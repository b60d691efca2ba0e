"""Recognizes a well-known database in an image with a private name, such as `shop/db`."""

from __future__ import annotations

import re
from collections.abc import Iterable

from simswarm.scenario.programs.data_locations import is_inside
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.image_names import repository
from simswarm.swarm.model.specs import ContainerSpec, Mount
from simswarm.worlds.sim.machine.known_images import KnownImage, load_known_images

_GENERIC_DIRECTORY = re.compile(r"(/[^/]*|/var/lib|/var/opt|/usr/share)?")
"""The paths that many programs use, such as `/data`."""
_TOOL = re.compile(
    r"back(up|rest)|dump|restore|snapshot|archiv|migrat|upgrader|cron|client"
    r"|barman|wal-?[ge]\b|restic|borg|kopia|duplica|rclone|volumerize|filebrowser"
    r"|(?<![a-z])(agent|cli|init|seed|setup|job|tools?|r?sync|sidecar|clean(up|er)?)(?![a-z])"
)
"""Words in the name of a service or an image that only works on the files of a database."""
_START_SCRIPT = re.compile(r"(\S*/)?((start|run)(\.sh)?|patroni|supervisord)(\s|$)")


def recognize_by_variables(service: str, container: ContainerSpec) -> KnownImage | None:
    """Return the database that the variables of a service named `db` set up, without paths."""
    if not re.search("(^|[_-])(db|database)$", service):
        return None
    for entry in load_known_images():
        prefix = entry.variable_prefix
        if prefix and any(variable.startswith(prefix) for variable in container.env):
            return replace(_as_private_build(entry), data=())
    return None


def recognize_by_mount(
    service: str, container: ContainerSpec, server_mounts: Iterable[Mount]
) -> KnownImage | None:
    """Return the database whose data directory a container mounts, unless it is a tool.

    The caller must still check that the container's command starts the server.

    Args:
        service: The service's name.
        container: The spec of its containers, whose image is unknown.
        server_mounts: The mounts of the stack's servers with a well-known database image. Another
            container on one of them is a sidecar.
    """
    names = service, repository(container.image).rpartition("/")[2]
    if any(_TOOL.search(name.lower()) for name in names):
        return None
    for mount in container.mounts:
        entry = None if mount.read_only else _find_database(mount.target.rstrip("/"))
        if entry is None:
            continue
        if mount.source and any(other.source == mount.source for other in server_mounts):
            return None
        if _START_SCRIPT.match(" ".join((*container.command, *container.args))):
            return replace(entry, server=())
        return entry
    return None


def _find_database(target: str) -> KnownImage | None:
    if _GENERIC_DIRECTORY.fullmatch(target):
        return None
    for entry in load_known_images():
        if entry.holds == "database" and entry.data and is_inside(entry.data[0], target):
            # Below a parent directory, the exact path depends on the unknown version.
            data = (target,) if target == entry.data[0] else ()
            return replace(_as_private_build(entry), data=data)
    return None


def _as_private_build(entry: KnownImage) -> KnownImage:
    """Drop the facts that depend on the image's Dockerfile, or on the meaning of its tags."""
    return replace(entry, volumes=(), needs_manual_upgrade=False, refuses_other_versions=False)
