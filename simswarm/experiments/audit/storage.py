"""Finds out from a service's image and mounts where it keeps its data.

Source: the documentation of the official images of PostgreSQL, MySQL, MariaDB and MongoDB.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import PurePosixPath
from typing import Literal, NamedTuple

from simswarm.scenario.inference import DATA_FOLDER
from simswarm.scenario.proxies import image_name
from simswarm.scenario.services import KnownService
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.specs import ContainerSpec, Mount
from simswarm.swarm.model.volumes import node_data

_DATABASE = re.compile(
    "postgres(ql)?|postgis|timescaledb.*|pgvector|mysql(-server)?|mariadb|percona.*|mongo(db)?"
    "|cassandra|couchdb|influxdb|clickhouse(-server)?|neo4j|cockroach|elasticsearch|opensearch"
    "|minio|etcd|zookeeper"
)
_STORE = re.compile(
    "redis(-stack.*)?|valkey|keydb|memcached|rabbitmq|nats|.*kafka|.*mosquitto|consul|vault"
    "|registry|prometheus|jenkins|grafana|portainer.*"
)
"""Programs that hold state, though losing it may be acceptable."""
_OFFICIAL = {
    "postgres": "/var/lib/postgresql",
    "mysql": "/var/lib/mysql",
    "mariadb": "/var/lib/mysql",
    "mongo": "/data/db",
}
_SERVERS = re.compile(r"\b(postgres|mysqld|mariadbd|mongod)\b")
_UPLOADS = re.compile(r"/(uploads?|media|attachments|storage|wp-content)/?$")
_SETUP = re.compile(r"^/(etc|var/log|docker-entrypoint)|/(conf|config|logs?)(/|$)|\.[a-z]{2,4}$")
"""Places in a container for configuration, scripts and logs."""
_SHARED_FOLDER = re.compile(r"(^|[/_-])(nfs|efs|cifs|gluster(fs)?|ceph(fs)?)($|[/_0-9-])")


class Data(NamedTuple):
    """A volume or folder on one node."""

    kind: Literal["volume", "folder", "unnamed volume"]
    name: str
    """The volume's name, the folder's path, or the path of an unnamed volume in its container."""

    def __str__(self) -> str:
        if self.kind == "unnamed volume":
            return f"unnamed volume at {self.name}"
        return f"{self.kind} {as_written(self.name)}"


class Storage(NamedTuple):
    """The data of a service."""

    is_database: bool
    is_store: bool
    """True for a database, or another program that is known to hold state."""
    is_writable: bool
    """True if it writes to any volume or folder."""
    lacks_volume: bool
    """True for a database whose data is in its container."""
    local: tuple[Data, ...]
    """Its data that stays on a node."""
    read: tuple[Data, ...]
    """The volumes and folders of its node that it only reads."""
    doubtful: tuple[str, ...]
    """The folders that it writes to, and that are taken to hold no data, or to be shared."""

    @property
    def unnamed(self) -> list[Data]:
        """Its unnamed volumes, which no new task gets."""
        return [one for one in self.local if one.kind == "unnamed volume"]


def storage_of(service: KnownService, state: object, shared: Sequence[str]) -> Storage:
    """Return where a service keeps its data.

    Args:
        service: The service.
        state: Its `state`, if the user has written one.
        shared: The volumes and folders that all nodes see.
    """
    container = service.spec.task.container
    writable = [one for one in container.mounts if not one.read_only]
    stored = [one for one in writable if one.kind in ("volume", "cluster") or _folders([one])]
    is_database = _is_database(service)
    is_store = is_database or _STORE.fullmatch(image_name(service)) is not None
    read = _on_node(
        [replace(one, read_only=False) for one in container.mounts if one.read_only], shared
    )
    if state == "none":
        return Storage(is_database, is_store, bool(stored), False, (), read, ())
    for_data = [one for one in stored if _holds_data(one, is_store or state == "volume")]
    lacks_volume = _lacks_volume(service, for_data) if is_database else False
    lacks_volume |= state == "volume" and not stored
    local = _on_node(for_data, shared)
    doubtful = tuple(
        folder
        for folder in _folders(stored)
        if Data("folder", folder) not in local and not _is_within(folder, shared)
    )
    return Storage(is_database, is_store, bool(stored), lacks_volume, local, read, doubtful)


def _is_database(service: KnownService) -> bool:
    """True for a known image, or for one of the user's own that is named and set up like one."""
    variables = " ".join(service.spec.task.container.env)
    is_named = re.search("(^|[_-])(db|database)$", service.name) is not None
    is_set_up = re.search(r"\b(POSTGRES|MYSQL|MARIADB|MONGO_INITDB)_", variables) is not None
    return _DATABASE.fullmatch(image_name(service)) is not None or (is_named and is_set_up)


def _holds_data(mount: Mount, has_data: bool) -> bool:
    """Return True for a named volume. Other mounts mostly hold configuration or sources, so they
    count only in places for data; of a service that has data, anywhere but in those for set-up."""
    if mount.kind != "bind" and mount.source:
        return True
    if has_data:
        return not _SETUP.search(mount.target)
    return bool(DATA_FOLDER.search(mount.target) or _UPLOADS.search(mount.target))


def _lacks_volume(service: KnownService, mounts: Sequence[Mount]) -> bool:
    container = service.spec.task.container
    line = " ".join((*container.command, *container.args))
    is_official = container.image.removeprefix("library/").startswith(image_name(service))
    if not is_official or image_name(service) not in _OFFICIAL:
        return not mounts
    if line and not line.startswith("-") and not _SERVERS.match(line):
        return False  # It may be a client, such as `pg_dump`.
    if re.search("--(datadir|dbpath)|data_directory|-D ", line):
        return not mounts
    folder, is_own_volume = _data_folder(image_name(service), container)
    targets = [PurePosixPath(one.target) for one in mounts]
    return not any(
        target.is_relative_to(folder) or (folder.is_relative_to(target) and not is_own_volume)
        for target in targets
    )


def _data_folder(program: str, container: ContainerSpec) -> tuple[PurePosixPath, bool]:
    """Return the folder of an official image's data, and True if the image is known to put an
    unnamed volume there, which a mount further up doesn't replace."""
    variables = dict(one.partition("=")[::2] for one in container.env)
    if program == "postgres" and variables.get("PGDATA", "").startswith("/"):
        return PurePosixPath(variables["PGDATA"]), False
    version = re.match(r"[^:]*:([0-9]+)", container.image)
    if program == "postgres" and version and int(version[1]) < 18:
        return PurePosixPath(_OFFICIAL[program], "data"), True
    return PurePosixPath(_OFFICIAL[program]), False


def _on_node(mounts: Sequence[Mount], shared: Sequence[str]) -> tuple[Data, ...]:
    data = node_data(mounts)
    folders = (one for one in data.folders if not _SHARED_FOLDER.search(one))
    return (
        *(Data("volume", name) for name in data.volumes if name not in shared),
        *(Data("folder", one) for one in folders if not _is_within(one, shared)),
        *(Data("unnamed volume", target) for target in data.unnamed),
    )


def _folders(mounts: Sequence[Mount]) -> tuple[str, ...]:
    return node_data(mounts).folders


def as_written(folder: str) -> str:
    """Return a folder as the stack file has it: a relative one begins at `/stack`."""
    return re.sub("^/stack/", "./", folder)


def _is_within(folder: str, others: Sequence[str]) -> bool:
    return any(map(PurePosixPath(folder).is_relative_to, others))
