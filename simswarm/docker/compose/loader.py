"""Loads stack files into a `Config`, or refuses them with the Docker CLI's error messages.

    YAML ─> forbidden keys ─> variables ─> schema ─> decoding ─> merging of several files

Source: docker/cli cli/compose/loader/loader.go and cli/command/stack/loader/loader.go; the lists of
ignored and forbidden keys are in cli/compose/types.

The checks that Docker makes while converting a stack are in `docker/compose/stacks.py`.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Literal, NamedTuple, TypeVar

from simswarm.docker.compose import model as compose
from simswarm.docker.compose.client import Client
from simswarm.docker.compose.client import client as client_of
from simswarm.docker.compose.decode import (
    FILE_OBJECT,
    NETWORK,
    VOLUME,
    Decoder,
    decode_section,
    decode_service,
)
from simswarm.docker.compose.merge import merge
from simswarm.docker.compose.model import Config, Path, Purpose, StackRefusal, StackWarning
from simswarm.docker.compose.ports import find_ports_with_host_address
from simswarm.docker.compose.schema import validate
from simswarm.docker.compose.variables import interpolate
from simswarm.docker.compose.yaml import StackDocument, format_go_value
from simswarm.docker.flags import BadValue
from simswarm.docker.values import parse_env_file
from simswarm.files.problems import InvalidYaml
from simswarm.swarm.base.values import replace
from simswarm.swarm.base.words import join_names
from simswarm.swarm.model.image_names import find_reference_error
from simswarm.swarm.model.secrets_configs import SecretOrConfigKind

DeclaredT = TypeVar(
    "DeclaredT", compose.NetworkConfig, compose.VolumeConfig, compose.FileObjectConfig
)
FileKind = Literal["env_file", "secret", "config"]
ReadFile = Callable[[FileKind, str], bytes]
FileObjects = tuple[tuple[str, compose.FileObjectConfig], ...]
MAX_PORTS = 400_000
"""The limit on the total size of a file's port ranges.

Both sides of a mapping count: `8000-8010:80-90` counts as 20.
"""
_RANGE = re.compile(r"\b([0-9]{1,5})-([0-9]{1,5})\b")
_UNSUPPORTED = (
    "build", "cgroup_parent", "cgroupns_mode", "devices", "domainname", "external_links", "ipc",
    "links", "mac_address", "network_mode", "pid", "privileged", "restart", "security_opt",
    "shm_size", "userns_mode",
)  # fmt: skip
_DEPRECATED = {
    "container_name": "Setting the container name is not supported.",
    "expose": "Exposing ports is unnecessary - services on the same network can access each "
    "other's containers on any port.",
}
_LIMITS = "Set resource limits using deploy.resources"
_FORBIDDEN = {
    "extends": "Support for `extends` is not implemented yet.",
    "volume_driver": "Instead of setting the volume driver on the service, define a volume using "
    "the top-level `volumes` option and specify the driver there.",
    "volumes_from": "To share a volume between services, define it using the top-level `volumes` "
    "option and reference it from each service that shares it using the service-level `volumes` "
    "option.",
    **dict.fromkeys(("cpu_quota", "cpu_shares", "cpuset", "mem_limit", "memswap_limit"), _LIMITS),
}


class ComposeFile(NamedTuple):
    """A stack file to be loaded: its name and its content."""

    name: str
    """The file name, as the user gave it."""
    content: str | StackDocument | Mapping[str, Any]
    """The YAML text, the parsed document, or the parsed data."""

    def data(self, client: Client) -> Mapping[str, Any]:
        """Return the file's data, as the given client version parses it.

        Raises:
            StackRefusal: docker can't read the file.
            ScenarioErrors: The file is too large, or its YAML aliases expand too far.
        """
        match self.content:
            case str(text):
                try:
                    return StackDocument(text, self.name, client).content()
                except InvalidYaml as error:
                    raise StackRefusal(error.docker_message) from None
            case StackDocument() as document:
                return document.reparse_for_client(client).content()
            case data:
                return data


def load(
    files: Sequence[ComposeFile],
    environment: Mapping[str, str],
    client: str,
    read: ReadFile,
    folder: str = "/",
    purpose: Purpose = "deploy",
) -> Config:
    """Load and merge stack files as `docker stack deploy` does.

    Args:
        files: The files, in the order of the command's `-c` flags.
        environment: The variables available for interpolation.
        client: The Docker CLI version, which determines the accepted syntax and some semantics.
        read: A function that reads a file that the stack refers to, or raises `OSError`.
        folder: The absolute base directory of relative paths: that of the first file.
        purpose: The command for which the files are loaded.

    Raises:
        StackRefusal: Docker would refuse the files.
        ScenarioErrors: A file is too large, or its YAML aliases expand too far.
    """
    rules = client_of(client)
    remarks: list[StackWarning] = []
    contents: list[Mapping[str, Any]] = []
    for index, file in enumerate(files):
        with _attribute_errors_to_file(index, remarks):
            contents.append(file.data(rules))
    version = _get_file_version(contents[0], rules)
    configs = []
    for index, content in enumerate(contents):
        with _attribute_errors_to_file(index, remarks):
            if (other := _get_file_version(content, rules)) != version:
                message = f"version mismatched between two composefiles : {version} and {other}"
                raise StackRefusal(message, ("version",))
            loader = _Loader(rules, version, environment, read, folder, index, remarks)
            configs.append(loader.load(content, purpose))
    config = merge(configs, rules)
    if purpose != "deploy":
        return replace(config, remarks=tuple(remarks))
    remarks += _warn_about_ignored_keys(contents, config)
    with _attribute_errors_to_file(None, remarks):
        if rules.checks_images:
            _check_image_references(config.services)
    return replace(config, remarks=tuple(remarks))


@contextmanager
def _attribute_errors_to_file(index: int | None, remarks: list[StackWarning]) -> Iterator[None]:
    try:
        yield
    except StackRefusal as error:
        error.file = index
        error.remarks = tuple(remarks)
        raise


def _get_file_version(content: Mapping[str, Any], client: Client) -> str:
    declared = format_go_value(content["version"]) if "version" in content else None
    if client.before_23:
        return {None: "1.0", "3": "3.0"}.get(declared, declared or "")
    return f"3.{client.newest_schema}" if declared in (None, "", "3") else declared


def _iterate_services(content: Mapping[str, Any]) -> Iterator[tuple[str, Mapping[str, Any]]]:
    services = content.get("services")
    if isinstance(services, Mapping):
        for name, service in services.items():
            if isinstance(service, Mapping):
                yield name, service


def _format_key_explanations(keys: Iterable[str], reasons: Mapping[str, str]) -> str:
    return "\n\n".join(f"{key}: {reasons[key]}" for key in sorted(keys))


def find_first_key_uses(content: Mapping[str, Any], keys: Iterable[str]) -> dict[str, Path]:
    """Return the path of the first use of each of `keys` that occurs in a service."""
    used: dict[str, Path] = {}
    for name, service in _iterate_services(content):
        for key in keys:
            if key in service:
                used.setdefault(key, ("services", name, key))
    return used


def _warn_about_ignored_keys(
    contents: Sequence[Mapping[str, Any]], config: Config
) -> Iterator[StackWarning]:
    """Yield Docker's warnings about ignored keys: one for unsupported, one for deprecated keys."""
    for keys, reasons in ((_UNSUPPORTED, None), (_DEPRECATED, _DEPRECATED)):
        used: dict[str, tuple[Path, int]] = {}
        for index, content in enumerate(contents):
            for key, path in find_first_key_uses(content, keys).items():
                used.setdefault(key, (path, index))
        if used:
            names = sorted(used)
            text = (
                f"Ignoring unsupported options: {', '.join(names)}\n"
                if reasons is None
                else f"Ignoring deprecated options:\n\n{_format_key_explanations(names, reasons)}\n"
            )
            hint = _explain_restart_key(config) if "restart" in used else ""
            yield StackWarning(text, *used[names[0]], hint)


def _explain_restart_key(config: Config) -> str:
    """Describe the effect of `restart`, which Docker claims to ignore."""
    # The client turns `no` into no policy at all, and Swarm's default is to restart.
    restarted = [
        service.name
        for service in config.services
        if service.restart.partition(":")[0] == "no" and service.deploy.restart_policy is None
    ]
    if restarted:
        return (
            f"'restart: \"no\"' has no effect, so Swarm restarts {join_names(restarted)}; "
            "set deploy.restart_policy.condition: none"
        )
    return "docker does use 'restart' where there is no deploy.restart_policy"


def _check_port_count(content: Mapping[str, Any]) -> None:
    """Refuse port ranges that expand to so many ports that they would exhaust memory."""
    count = 0
    for name, service in _iterate_services(content):
        ports = service.get("ports")
        if not isinstance(ports, list):
            continue
        for entry in ports:
            count += sum(abs(int(end) - int(start)) for start, end in _RANGE.findall(str(entry)))
            if count > MAX_PORTS:
                message = f"more than {MAX_PORTS:,} published ports are not supported"
                raise StackRefusal(message, ("services", name, "ports"))


def _check_image_references(services: Sequence[compose.ServiceConfig]) -> None:
    for service in services:
        if reason := find_reference_error(service.image) if service.image else "no image specified":
            message = f"invalid image reference for service {service.name}: {reason}"
            raise StackRefusal(message, ("services", service.name, "image"))


class _Loader(NamedTuple):
    """The loader for a single stack file."""

    client: Client
    version: str
    environment: Mapping[str, str]
    read: ReadFile
    folder: str
    file: int
    remarks: list[StackWarning]

    def load(self, content: Mapping[str, Any], purpose: Purpose) -> Config:
        """Validate and decode the file. Warnings go to `self.remarks`, not into the result."""
        self._refuse_forbidden_keys(content)
        if purpose != "config without variables":
            content = interpolate(content, self.environment)
        _check_port_count(content)
        refusals = list(validate(content, self.version, self.client))
        if refusals:
            refusals[0].others = tuple(refusals[1:])
            raise refusals[0]
        services = tuple(
            self._load_service(*entry) for entry in content.get("services", {}).items()
        )
        return Config(
            self.client.name,
            services,
            self._load_declared_objects(content, "networks", NETWORK),
            self._load_declared_objects(content, "volumes", VOLUME),
            self._load_file_objects(content, "secret"),
            self._load_file_objects(content, "config"),
            version=self.version,
            extensions=tuple(item for item in content.items() if item[0].startswith("x-")),
        )

    def _refuse_forbidden_keys(self, content: Mapping[str, Any]) -> None:
        used = find_first_key_uses(content, _FORBIDDEN)
        if used:
            reasons = _format_key_explanations(used, _FORBIDDEN)
            message = f"Compose file contains unsupported options:\n\n{reasons}\n"
            raise StackRefusal(message, next(iter(used.values())), key=True)

    def _warn(self, message: str, path: Path) -> None:
        self.remarks.append(StackWarning(message, path, self.file, is_logged=True))

    def _make_absolute_path(self, path: str) -> str:
        if path.startswith("/"):
            return path
        return posixpath.normpath(posixpath.join(self.folder, path))

    def _load_service(self, name: str, content: Mapping[str, Any]) -> compose.ServiceConfig:
        path = ("services", name)
        service = decode_service(name, content, self.client)
        for index, entry in enumerate(content.get("ports") or ()):
            for port in find_ports_with_host_address(entry):
                shown = re.sub(r"[][]", "", port) if self.client.before_23 else port
                message = f"ignoring IP-address ({shown}) service will listen on '0.0.0.0'"
                self._warn(message, (*path, "ports", index))
        files = content.get("env_file", ())
        files = [files] if isinstance(files, str) else files
        environment: dict[str, str | None] = {}
        for index, file in enumerate(files):
            environment |= self._read_env_file(file, (*path, "env_file", index))
        environment = self._fill_from_environment(environment) | self._fill_from_environment(
            dict(service.environment)
        )
        volumes = (
            self._resolve_volume_source(config, (*path, "volumes", index))
            for index, config in enumerate(service.volumes)
        )
        return replace(
            service, environment=tuple(sorted(environment.items())), volumes=tuple(volumes)
        )

    def _fill_from_environment(self, variables: Mapping[str, str | None]) -> dict[str, str | None]:
        """Fill in variables that have no value from the environment."""
        return {key: value or self.environment.get(key, value) for key, value in variables.items()}

    def _read_env_file(self, file: str, path: Path) -> dict[str, str]:
        absolute = self._make_absolute_path(file)
        invalid = "" if self.client.before_28 else f"invalid env file ({absolute}): "
        try:
            entries = parse_env_file(self.read("env_file", file), self.environment.get)
        except OSError as error:
            invalid = invalid if isinstance(error, IsADirectoryError) else ""
            raise StackRefusal(f"{invalid}{format_os_error(error, absolute)}", path) from None
        except BadValue as error:
            invalid = invalid or "poorly formatted environment: "
            raise StackRefusal(f"{invalid}{error}", path) from None
        return {name: value for name, _, value in (entry.partition("=") for entry in entries)}

    def _resolve_volume_source(
        self, volume: compose.ServiceVolumeConfig, path: Path
    ) -> compose.ServiceVolumeConfig:
        source = volume.source
        if volume.type != "bind":
            return volume
        if not source:
            message = 'invalid mount config for type "bind": field Source must not be empty'
            raise StackRefusal(message, path)
        if source.startswith("~") and "HOME" in self.environment:
            source = self.environment["HOME"] + source[1:]
        elif source.startswith("~"):
            self._warn("cannot expand '~', because the environment lacks HOME", path)
        is_windows = re.match(r"[A-Za-z]:[\\/]|\\\\[^\\]+\\", source) is not None
        if is_windows or source.startswith("/"):
            return replace(volume, source=source)
        return replace(volume, source=self._make_absolute_path(source), relative_source=source)

    def _load_declared_objects(
        self, content: Mapping[str, Any], section: str, decoder: Decoder
    ) -> tuple[tuple[str, DeclaredT], ...]:
        """Return the networks, volumes, secrets or configs that the file declares."""
        entries = content.get(section, {})
        decoded = decode_section(section, entries, decoder, self.client)
        return tuple(
            (key, self._resolve_external_name(section, key, decoded[key], entries[key]))
            for key in sorted(decoded)
        )

    def _resolve_external_name(
        self, section: str, key: str, declared: DeclaredT, entry: Mapping[str, Any] | None
    ) -> DeclaredT:
        """Validate an external object and resolve its name. Return other objects unchanged."""
        kind = section[:-1]
        path: Path = (section, key)
        if not declared.external:
            return declared
        if isinstance(declared, compose.VolumeConfig):
            for name in ("driver", "driver_opts", "labels"):
                if getattr(declared, name):
                    message = f'conflicting parameters "external" and "{name}" specified for volume'
                    raise StackRefusal(f'{message} "{key}"', (*path, name))
        external = (entry or {}).get("external")
        old_name = external.get("name") if isinstance(external, Mapping) else None
        if not old_name:
            return replace(declared, name=declared.name or key)
        conflict = f"{kind}.external.name and {kind}.name conflict"
        if declared.name:
            raise StackRefusal(f"{kind} {key}: {conflict}; only use {kind}.name", path)
        if int(self.version.partition(".")[2]) >= (4 if kind == "volume" else 5):
            instead = f"{kind}.external.name is deprecated in favor of {kind}.name"
            self._warn(f"{kind} {key}: {instead}", (*path, "external"))
        return replace(declared, name=old_name)

    def _load_file_objects(
        self, content: Mapping[str, Any], kind: SecretOrConfigKind
    ) -> FileObjects:
        """Return the file's secrets or configs, with the content of their files added."""
        objects: FileObjects = self._load_declared_objects(content, f"{kind}s", FILE_OBJECT)
        return tuple((key, self._with_file_content(kind, key, config)) for key, config in objects)

    def _with_file_content(
        self, kind: SecretOrConfigKind, key: str, declared: compose.FileObjectConfig
    ) -> compose.FileObjectConfig:
        if declared.external:
            return declared
        if declared.driver:
            if declared.file:
                conflict = f"{kind}.driver and {kind}.file conflict"
                message = f"{kind} {key}: {conflict}; only use {kind}.driver"
                raise StackRefusal(message, (f"{kind}s", key))
            return declared
        path = self._make_absolute_path(declared.file)
        located = replace(declared, file=path, written_file=declared.file)
        try:
            return replace(located, data=self.read(kind, declared.file))
        except OSError as error:
            return replace(located, unreadable=format_os_error(error, path))


def format_os_error(error: OSError, path: str) -> str:
    """Format a file read error as Go does, such as `open PATH: permission denied`."""
    verb = "read" if isinstance(error, IsADirectoryError) else "open"
    return f"{verb} {path}: {(error.strerror or 'invalid argument').lower()}"
