"""Defines which directories hold a service's data, and whether two tasks may share them.

    known_images.toml, `images` ──> the program's data directories ─┐
    PGDATA, --datadir, …        ──> … moved                         ├──> ServiceData
    the other writable mounts   ──> those that may hold data ───────┘

This is the only definition: `data_kept`, the story, `check`, `audit` and the inference of
`state` all use it. `data_locations.py` determines where each directory is stored.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence

from simswarm.scenario.model import Scenario
from simswarm.scenario.programs.custom_databases import recognize_by_mount, recognize_by_variables
from simswarm.scenario.programs.data_locations import (
    Location,
    is_inside,
    locate_directory,
    locate_mount,
)
from simswarm.scenario.programs.mount_contents import Content, classify_mount
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.specs import ContainerSpec, Mount
from simswarm.worlds.sim.machine.known_images import KnownImage, find_known_versions

_AUXILIARY = re.compile(
    r"^/(etc|var/log|docker-entrypoint)|\.[a-z]{2,4}$"
    r"|/(conf|config|configdb|auth|certs?|ssl|tls|scripts?|logs?|backups?|dumps?)(/|$)"
)
"""Container paths that don't hold the live data of a database or store."""
_DOCUMENT_ROOT = re.compile(r"^/(usr/share/nginx|usr/local/apache2|var/www)(/|$)")
_COMMAND_PREFIX = re.compile(
    r"""^([\s"'(]+|(\S*sh\s+-\w*c|exec|do|then|env|\w+=\S*|(gosu|su-exec)\s+\S+|\S*tini(\s+--)?"""
    r"|(\S*sh\s+)?\S*entrypoint\S*)(\s|$))*"
)
"""The words of a command that only start the program that follows them."""
_CLIENT = re.compile(r"dump|backup|restore|migrat|cron|client|\b(cli|sleep|tail|tar|rsync|cp)\b")
"""Words that mark a command as a client, for an image whose server program is unknown."""
_TASK_IDENTITY = re.compile(r"\.Task\.(ID|Name)\b")
"""The template fields that differ between the successive tasks of a slot."""


class DataDirectory(Value, frozen=True):
    """A directory that holds data of a service."""

    path: str
    """The path in the container."""
    location: Location
    is_exact: bool = False
    """True for a data directory of the program; False for a mount with data somewhere in it."""
    is_exclusive: bool = False
    """True if a second server in this directory can damage the data."""
    content: Content = "data"
    hostname: str | None = None
    """The host, if the directory is named `node@host`. If the host is empty, and so unknown, `path`
    is the parent directory.
    """

    @property
    def base(self) -> str:
        """The path without the subdirectory that the server names after itself."""
        return posixpath.dirname(self.path) if self.hostname else self.path

    def has_same_files(self, other: DataDirectory) -> bool:
        """Return True if two directories within one scope refer to the same data."""
        own = self.location.address
        others = other.location.address
        return (
            own == others
            or (not self.is_exact and is_inside(others, own))
            or (not other.is_exact and is_inside(own, others))
        )


class ServiceData(Value, frozen=True):
    """The data of a service's containers. It is kept only if all of its directories are kept."""

    image: KnownImage
    """The facts about the image, including those that the scenario states."""
    runs_server: bool
    """False if the command seems to start a client, such as `pg_dump`, instead of the server."""
    directories: tuple[DataDirectory, ...] = ()
    is_in_memory: bool = False
    """True if the command turns persistence off, so the server writes to no directory."""
    read_only_target: str | None = None
    """The container path of a read-only mount that covers a data directory of the server."""

    @property
    def is_store(self) -> bool:
        """True for a database, or another program that is known to hold state."""
        return self.image.holds in ("database", "store", "files")

    @property
    def mounted(self) -> list[DataDirectory]:
        """The data directories that are on a mount of the service."""
        return [entry for entry in self.directories if entry.location.kind != "unmounted"]

    @property
    def unmounted(self) -> list[DataDirectory]:
        """The program's data directories that are on no mount, and vanish with the container."""
        return [entry for entry in self.directories if entry.location.kind == "unmounted"]

    @property
    def persistent(self) -> list[DataDirectory]:
        """The data directories that outlive a container."""
        return [entry for entry in self.directories if entry.location.scope != "container"]


def find_service_data(
    service: str, container: ContainerSpec, scenario: Scenario | None
) -> ServiceData:
    """Return the directories in which a service's containers store data.

    Args:
        service: The service's name.
        container: The spec of the containers.
        scenario: The scenario whose `images`, `applications` and `audit.shared` apply, if any.
    """
    application = None if scenario is None else scenario.applications.get(service)
    state = None if application is None else application.state
    shared = () if scenario is None or scenario.audit is None else scenario.audit.shared
    image = _choose_image_facts(service, container, scenario)
    if image.no_data_with and set(image.no_data_with) <= set(container.env):
        image = replace(image, holds=None, data=(), volumes=())
    runs_server = _runs_server(image, container)
    if state == "none":
        return ServiceData(image, runs_server)
    found = list(_find_program_directories(image, container, shared)) if runs_server else []
    targets = [_find_read_only_target(entry.path, container) for entry in found]
    own = [entry for entry, target in zip(found, targets, strict=True) if target is None]
    read_only_target = next(filter(None, targets), None)
    writable = [
        DataDirectory(mount.target, location, content=content)
        for mount in container.mounts
        if not mount.read_only and (content := classify_mount(mount, container)) != "system"
        if (location := locate_mount(mount, shared)) is not None
        if all(mount != entry.location.mount for entry in own)
    ]
    is_data_server = runs_server and image.holds in ("database", "store")
    others = [entry for entry in writable if _may_hold_data(entry, image, is_data_server)]
    if _may_configuration_move_data(image, container, others):
        own = [entry for entry in own if entry.location.kind != "unmounted"]
    if own:
        pattern = image.in_memory_command
        is_in_memory = bool(pattern and re.search(pattern, _join_command(container), re.DOTALL))
        return ServiceData(image, runs_server, (*own, *others), is_in_memory, read_only_target)
    if runs_server and image.is_exclusive and not _has_variable_directory(image, container):
        others = [replace(entry, is_exclusive=True) for entry in others]
    # A named volume is there to keep something. For a store, even a log can be the data.
    kept = [
        entry
        for entry in writable
        if state == "volume"
        or (entry.location.kind == "volume" and (entry.content != "logs" or is_data_server))
    ]
    return ServiceData(image, runs_server, tuple(others or kept), read_only_target=read_only_target)


def _may_configuration_move_data(
    image: KnownImage, container: ContainerSpec, mounts: Sequence[DataDirectory]
) -> bool:
    """Return True if a configuration file may move the server's data to one of these mounts."""
    has_file = bool(re.search(r"\.(conf|cnf)\b", _join_command(container)))
    if pattern := image.configuration:
        has_file |= any(re.match(pattern, setting) for setting in list_settings(container))
    # A mount above a `VOLUME` is most likely meant for the default directory, which it doesn't get.
    return has_file and any(
        not any(_is_below(volume, mount.path) for volume in image.volumes) for mount in mounts
    )


def _is_below(path: str, parent: str) -> bool:
    return is_inside(path, parent) and not is_inside(parent, path)


def find_mount_point(image: KnownImage, directory: DataDirectory) -> str:
    """Return the container path at which a volume must be mounted to keep a data directory."""
    return next((path for path in image.volumes if is_inside(directory.path, path)), directory.base)


def _get_node_name_setting(image: KnownImage, container: ContainerSpec) -> str:
    """Return the value of the variable that sets the server's node name; empty if it is unset."""
    variables = dict(variable.partition("=")[::2] for variable in container.env)
    return variables.get(image.node_name_variable or "", "")


def has_identity_of_node(container: ContainerSpec) -> bool:
    """Return True if templates name a service's tasks after their nodes, never their slots."""
    settings = " ".join((container.hostname, *container.env))
    return ".Node." in settings and ".Task." not in settings


def is_fixed_hostname(name: str) -> bool:
    """Return True if a `hostname` setting gives the successive tasks of a slot the same name."""
    return bool(name) and _TASK_IDENTITY.search(name) is None


def has_changing_name(
    data: ServiceData, container: ContainerSpec, *, is_on_host_network: bool
) -> bool:
    """Return True if a server names its data directory after a name that no other task has.

    Args:
        data: The data of the server.
        container: Its spec, in which the templates are not expanded.
        is_on_host_network: True if it is attached to the network `host`.
    """
    if data.image.node_name_variable is None or not data.runs_server:
        return False
    if find_changing_name_variable(data, container):
        return True
    host = _get_node_name_setting(data.image, container).partition("@")[2] or container.hostname
    if not host:  # Docker uses the container's ID, or on the host network the node's name.
        return not is_on_host_network
    return not is_fixed_hostname(host)


def find_changing_name_variable(data: ServiceData, container: ContainerSpec) -> str | None:
    """Return the variable that gives each task of a server another node name, if there is one."""
    name = _get_node_name_setting(data.image, container)
    is_changing = data.runs_server and name and not is_fixed_hostname(name)
    return data.image.node_name_variable if is_changing else None


def _may_hold_data(directory: DataDirectory, image: KnownImage, is_data_server: bool) -> bool:
    if is_data_server and _AUXILIARY.search(directory.path):
        return False
    is_served = directory.location.kind == "directory" and _DOCUMENT_ROOT.search(directory.path)
    if image.holds == "nothing" and is_served:
        return False  # A plain web server only reads its pages.
    return directory.content in ("data", "certificates")


# ── the image ────────────────────────────────────────────────────────────────────────────────


def _choose_image_facts(
    service: str, container: ContainerSpec, scenario: Scenario | None
) -> KnownImage:
    """Return the facts about a container's image, with the scenario's statements applied."""
    versions = find_known_versions(container.image)
    # A tag such as `latest` may refer to any version, so assume one that the mounts were made for.
    fitting = [
        version
        for version in versions
        if version.data
        and locate_directory(version.data[0], container.mounts, version.volumes, ()).mount
    ]
    image = (fitting or versions)[-1]
    if image == KnownImage():
        image = _recognize_custom_database(service, container, scenario)
    if _has_variable(container, image.external_database):
        image = replace(image, exclusive=False)
        if _has_variable(container, image.external_key):
            image = replace(image, data=())
    if image.data_only_with and not re.search(image.data_only_with, _join_command(container)):
        image = replace(image, data=())
    image = _choose_default_directory(image, container)
    pattern = image.data_unknown_with
    if pattern and any(re.match(pattern, setting) for setting in list_settings(container)):
        image = replace(image, data=())
    return image if scenario is None else scenario.image(container.image).override(image)


def _has_variable(container: ContainerSpec, pattern: str | None) -> bool:
    return pattern is not None and any(re.match(pattern, variable) for variable in container.env)


def _choose_default_directory(image: KnownImage, container: ContainerSpec) -> KnownImage:
    """Return an image's facts with the default data directory that its variables select."""
    variables = list(container.env)
    if container.options.user.partition(":")[0] in ("root", "0"):
        variables.insert(0, "HOME=/root")  # Docker sets it to the user's home directory.
    for pattern, path in image.data_by_variable if image.data else ():
        for variable in variables:
            if match := re.match(pattern, variable):
                image = replace(image, data=(match.expand(path), *image.data[1:]))
    return image


def list_settings(container: ContainerSpec) -> list[str]:
    """Return a container's variables (`NAME=value`), and the paths of its mounts and files."""
    return [
        *container.env,
        *(mount.target for mount in container.mounts),
        *(reference.file or "" for reference in (*container.configs, *container.secrets)),
    ]


def _recognize_custom_database(
    service: str, container: ContainerSpec, scenario: Scenario | None
) -> KnownImage:
    """Return the facts about the database that an unknown image seems to contain, if any."""
    if image := recognize_by_variables(service, container):
        return image
    image = recognize_by_mount(service, container, _list_database_mounts(scenario))
    return image if image and _runs_server(image, container) else KnownImage()


def _list_database_mounts(scenario: Scenario | None) -> Iterator[Mount]:
    """Yield the mounts of the servers that have a well-known database image."""
    for spec in () if scenario is None else scenario.services:
        container = spec.task.container
        image = find_known_versions(container.image)[-1]
        if image.holds == "database" and _runs_server(image, container):
            yield from container.mounts


def _join_command(container: ContainerSpec) -> str:
    return " ".join((*container.command, *container.args))


def _runs_server(image: KnownImage, container: ContainerSpec) -> bool:
    """Return True if a container's command starts the image's server."""
    script = _join_command(container).strip("; \n")
    commands = [_COMMAND_PREFIX.sub("", part) for part in re.split(r"&&|[;&|\n]", script)]
    if not commands[0] and len(commands) == 1:
        return True
    if commands[0].startswith("-"):
        return True
    if not image.server:
        return _CLIENT.search(commands[-1].partition(" -")[0]) is None
    programs = [command.split()[0].strip("\"'") for command in commands if command.strip()]
    return any(
        posixpath.basename(program) in image.server or program.endswith(".conf")
        for program in programs
    )


# ── the program's data directories ───────────────────────────────────────────────────────────


def _list_data_paths(image: KnownImage, container: ContainerSpec) -> list[str]:
    """Return the image's data directories, as moved by the container's variables and flags."""
    paths = dict(enumerate(image.data))
    if image.data and image.data_without_flag and _replaces_default_flags(image, container):
        working_directory = container.options.directory or image.data[0]
        paths[0] = posixpath.join(working_directory, image.data_without_flag)
    for flag, path in image.data_by_flag:
        if flag in _join_command(container).split():
            paths[0] = path
    variables = dict(variable.partition("=")[::2] for variable in container.env)
    for index, name in enumerate(image.data_variables):
        if variables.get(name):
            paths[index] = variables[name]
    for flag in image.data_flags:
        pattern = rf"""(?<![\w.-]){re.escape(flag)}[= ]["']?([^\s"';]+)"""
        if values := re.findall(pattern, _join_command(container)):
            paths[0] = values[-1]
    return [path for value in paths.values() for path in value.split(",")]


def _replaces_default_flags(image: KnownImage, container: ContainerSpec) -> bool:
    """Return True if the server gets its flags from the service instead of the image's `CMD`."""
    if not container.command:
        return bool(container.args)
    # An entrypoint that doesn't name the server is a script, which may pass any flags.
    return any(
        posixpath.basename(word) in image.server for word in _join_command(container).split()
    )


def _has_variable_directory(image: KnownImage, container: ContainerSpec) -> bool:
    """Return True if a shell computes a data directory, which may then differ between tasks."""
    return any("$" in path for path in _list_data_paths(image, container))


def _find_program_directories(
    image: KnownImage, container: ContainerSpec, shared: Sequence[str]
) -> Iterator[DataDirectory]:
    for written in _list_data_paths(image, container):
        if not written.startswith("/") or "$" in written:
            continue  # Only the mounts show where such a directory is.
        path = posixpath.normpath(written)
        is_exclusive = image.is_exclusive
        hostname = None
        if image.node_name:
            node, _, host = _get_node_name_setting(image, container).partition("@")
            hostname = host or container.hostname
            if hostname:
                path = posixpath.join(path, f"{node or image.node_name}@{hostname}")
            is_exclusive = is_exclusive and bool(hostname)
        location = locate_directory(path, container.mounts, image.volumes, shared)
        yield DataDirectory(
            path, location, is_exact=True, is_exclusive=is_exclusive, hostname=hostname
        )


def _find_read_only_target(path: str, container: ContainerSpec) -> str | None:
    """Return the target of the innermost mount around a path, if that mount is read-only."""
    around = [mount for mount in container.mounts if is_inside(path, mount.target)]
    innermost = max(around, key=lambda mount: len(mount.target), default=None)
    return innermost.target if innermost is not None and innermost.read_only else None
