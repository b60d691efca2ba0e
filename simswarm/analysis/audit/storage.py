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
from simswarm.swarm.model.image_names import repository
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
_KEEPS_FILES = re.compile("gitea|forgejo|gogs|gitlab-[ce]e|nextcloud|wordpress|ghost|jellyfin")
"""Applications that keep their users' files in the container unless they get a volume."""
_STATELESS = ("nginx", "nginxinc/nginx-unprivileged", "httpd", "haproxy", "traefik/whoami")
"""Whole repository names, because a user's own `shop/nginx` may contain anything."""
_OFFICIAL = {
    "postgres": "/var/lib/postgresql",
    "mysql": "/var/lib/mysql",
    "mariadb": "/var/lib/mysql",
    "mongo": "/data/db",
}
_SERVERS = re.compile(r"\b(postgres|mysqld|mariadbd|mongod)\b")
_WITHOUT_DATA = re.compile(
    r"^(/usr/local)?/etc/(nginx|apache2|httpd|haproxy|php|mysql|postgresql|redis|prometheus"
    r"|ssl/certs|hostname|hosts|localtime|timezone)(/|$)"
    r"|^/(var/log|var/cache|var/lib/docker|tmp)(/|$)|^/docker-entrypoint"
    r"|/(logs|node_modules)/?$|\.(conf|cnf|cfg|ini|toml|ya?ml|sh|sql|log|pem|crt|key)$"
)
"""Paths in a container that are known to hold only configuration, scripts, logs or caches."""
_SETUP = re.compile(r"^/(etc|var/log|docker-entrypoint)|/(conf|config|logs?)(/|$)|\.[a-z]{2,4}$")
"""Paths in a container at which a database doesn't keep its data."""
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
    seems_shared: bool = False
    """True if only the name of a data directory says that all nodes see it."""
    has_data_mount: bool = False
    """True if it writes to a volume or directory that may hold data, shared or not."""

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
    keeps_files = _KEEPS_FILES.fullmatch(image_name(service)) is not None
    is_store = is_database or keeps_files or _STORE.fullmatch(image_name(service)) is not None
    read = _on_node(
        [replace(one, read_only=False) for one in container.mounts if one.read_only], shared
    )
    if state == "none":
        return Storage(is_database, is_store, bool(stored), False, (), read, ())
    for_data = [mount for mount in stored if _is_named_volume(mount) or _may_hold_data(mount)]
    if state == "volume":
        for_data = for_data or stored
    lacks_volume = is_database and _lacks_volume(service, stored)
    lacks_volume |= keeps_files and not for_data
    lacks_volume |= state == "volume" and not stored
    local = _on_node(for_data, shared)
    doubtful = tuple(
        folder
        for folder in _folders(stored)
        if Data("folder", folder) not in local and not _is_within(folder, shared)
    )
    return Storage(
        is_database=is_database,
        is_store=is_store,
        is_writable=bool(stored),
        lacks_volume=lacks_volume,
        local=local,
        read=read,
        doubtful=doubtful,
        seems_shared=any(folder in doubtful for folder in _folders(for_data)),
        has_data_mount=bool(for_data),
    )


def has_stateless_image(service: KnownService) -> bool:
    """Return True if a service's image is known to keep no state of its own."""
    return repository(service.spec.task.container.image) in _STATELESS


def _is_database(service: KnownService) -> bool:
    """True for a known image, or for one of the user's own that is named and set up like one."""
    variables = " ".join(service.spec.task.container.env)
    is_named = re.search("(^|[_-])(db|database)$", service.name) is not None
    is_set_up = re.search(r"\b(POSTGRES|MYSQL|MARIADB|MONGO_INITDB)_", variables) is not None
    return _DATABASE.fullmatch(image_name(service)) is not None or (is_named and is_set_up)


def _is_named_volume(mount: Mount) -> bool:
    return mount.kind != "bind" and bool(mount.source)


def _may_hold_data(mount: Mount) -> bool:
    """Return True unless the path of a writable mount shows that it holds no data."""
    return bool(DATA_FOLDER.search(mount.target)) or not _WITHOUT_DATA.search(mount.target)


def _lacks_volume(service: KnownService, stored: Sequence[Mount]) -> bool:
    mounts = [
        mount for mount in stored if _is_named_volume(mount) or not _SETUP.search(mount.target)
    ]
    container = service.spec.task.container
    line = " ".join((*container.command, *container.args))
    is_official = repository(container.image) == image_name(service)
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
    version = re.match(r"[^:@]*:([0-9]+)", container.image)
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
