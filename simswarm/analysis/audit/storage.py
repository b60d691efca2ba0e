"""Infers from a service's image and mounts where the service stores its data.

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
from simswarm.swarm.model.volumes import find_node_local_data

_DATABASE = re.compile(
    "postgres(ql)?|postgis|timescaledb.*|pgvector|mysql(-server)?|mariadb|percona.*|mongo(db)?"
    "|cassandra|couchdb|influxdb|clickhouse(-server)?|neo4j|cockroach|elasticsearch|opensearch"
    "|minio|etcd|zookeeper"
)
_STORE = re.compile(
    "redis(-stack.*)?|valkey|keydb|memcached|rabbitmq|nats|.*kafka|.*mosquitto|consul|vault"
    "|registry|prometheus|jenkins|grafana|portainer.*"
)
"""Programs that hold state whose loss may be acceptable."""
_KEEPS_FILES = re.compile("gitea|forgejo|gogs|gitlab-[ce]e|nextcloud|wordpress|ghost|jellyfin")
"""Applications that keep their users' files in the container unless they get a volume."""
_STATELESS = ("nginx", "nginxinc/nginx-unprivileged", "httpd", "haproxy", "traefik/whoami")
"""Images known to be stateless. The full repository name must match, because a custom image such as
`shop/nginx` may contain anything.
"""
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
"""Container paths that are known not to be the data directory of a database."""
_SHARED_FOLDER = re.compile(r"(^|[/_-])(nfs|efs|cifs|gluster(fs)?|ceph(fs)?)($|[/_0-9-])")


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

    @property
    def unnamed(self) -> list[Data]:
        """The unnamed (anonymous) volumes, which a replacement task does not inherit."""
        return [data for data in self.local if data.kind == "unnamed volume"]


def infer_storage(service: KnownService, state: object, shared: Sequence[str]) -> Storage:
    """Return where a service keeps its data.

    Args:
        service: The service.
        state: The service's `state` under `applications`, if the user has declared it.
        shared: The volumes and directories that are shared between all nodes.
    """
    container = service.spec.task.container
    writable = [mount for mount in container.mounts if not mount.read_only]
    stored = [
        mount
        for mount in writable
        if mount.kind in ("volume", "cluster") or _get_host_directories([mount])
    ]
    is_database = _is_database(service)
    keeps_files = _KEEPS_FILES.fullmatch(image_name(service)) is not None
    is_store = is_database or keeps_files or _STORE.fullmatch(image_name(service)) is not None
    read = _find_local_data(
        [replace(mount, read_only=False) for mount in container.mounts if mount.read_only], shared
    )
    if state == "none":
        return Storage(is_database, is_store, bool(stored), False, (), read, ())
    for_data = [mount for mount in stored if _is_named_volume(mount) or _may_hold_data(mount)]
    if state == "volume":
        for_data = for_data or stored
    is_volume_missing = is_database and _is_volume_missing(service, stored)
    is_volume_missing |= keeps_files and not for_data
    is_volume_missing |= state == "volume" and not stored
    local = _find_local_data(for_data, shared)
    uncertain_directories = tuple(
        folder
        for folder in _get_host_directories(stored)
        if Data("directory", folder) not in local and not _is_inside_any_directory(folder, shared)
    )
    return Storage(
        is_database=is_database,
        is_store=is_store,
        is_writable=bool(stored),
        is_volume_missing=is_volume_missing,
        local=local,
        read=read,
        uncertain_directories=uncertain_directories,
        seems_shared=any(
            folder in uncertain_directories for folder in _get_host_directories(for_data)
        ),
        has_data_mount=bool(for_data),
    )


def has_stateless_image(service: KnownService) -> bool:
    """Return True if a service's image is known to keep no state of its own."""
    return repository(service.spec.task.container.image) in _STATELESS


def _is_database(service: KnownService) -> bool:
    """Return True for a known database image, or a service named and configured like a database."""
    variables = " ".join(service.spec.task.container.env)
    is_named = re.search("(^|[_-])(db|database)$", service.name) is not None
    is_set_up = re.search(r"\b(POSTGRES|MYSQL|MARIADB|MONGO_INITDB)_", variables) is not None
    return _DATABASE.fullmatch(image_name(service)) is not None or (is_named and is_set_up)


def _is_named_volume(mount: Mount) -> bool:
    return mount.kind != "bind" and bool(mount.source)


def _may_hold_data(mount: Mount) -> bool:
    """Return True if a writable mount may hold data, judging by its path."""
    return bool(DATA_FOLDER.search(mount.target)) or not _WITHOUT_DATA.search(mount.target)


def _is_volume_missing(service: KnownService, stored: Sequence[Mount]) -> bool:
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
    folder, is_own_volume = _get_data_directory(image_name(service), container)
    targets = [PurePosixPath(mount.target) for mount in mounts]
    return not any(
        target.is_relative_to(folder) or (folder.is_relative_to(target) and not is_own_volume)
        for target in targets
    )


def _get_data_directory(program: str, container: ContainerSpec) -> tuple[PurePosixPath, bool]:
    """Return the data directory of an official image, and whether the image declares it a volume.

    Mounting a parent directory does not replace such an unnamed volume.
    """
    variables = dict(variable.partition("=")[::2] for variable in container.env)
    if program == "postgres" and variables.get("PGDATA", "").startswith("/"):
        return PurePosixPath(variables["PGDATA"]), False
    version = re.match(r"[^:@]*:([0-9]+)", container.image)
    if program == "postgres" and version and int(version[1]) < 18:
        return PurePosixPath(_OFFICIAL[program], "data"), True
    return PurePosixPath(_OFFICIAL[program]), False


def _find_local_data(mounts: Sequence[Mount], shared: Sequence[str]) -> tuple[Data, ...]:
    data = find_node_local_data(mounts)
    folders = (folder for folder in data.folders if not _SHARED_FOLDER.search(folder))
    return (
        *(Data("volume", name) for name in data.volumes if name not in shared),
        *(
            Data("directory", folder)
            for folder in folders
            if not _is_inside_any_directory(folder, shared)
        ),
        *(Data("unnamed volume", target) for target in data.unnamed),
    )


def _get_host_directories(mounts: Sequence[Mount]) -> tuple[str, ...]:
    return find_node_local_data(mounts).folders


def format_directory(folder: str) -> str:
    """Return a directory as the stack file spells it, replacing the prefix `/stack/` with `./`."""
    return re.sub("^/stack/", "./", folder)


def _is_inside_any_directory(folder: str, others: Sequence[str]) -> bool:
    return any(map(PurePosixPath(folder).is_relative_to, others))
