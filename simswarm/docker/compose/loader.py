"""Reads stack files into a `Config`, or refuses them with the words of docker's client.

    YAML ─> forbidden keys ─> variables ─> schema ─> decoding ─> merging of several files

Source: docker/cli cli/compose/loader/loader.go and cli/command/stack/loader/loader.go; the lists of
ignored and forbidden keys are in cli/compose/types.

Not here: the rules that docker checks while it converts a stack (`docker/compose/stacks.py`).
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
from simswarm.docker.compose.model import Config, Path, Purpose, Remark, StackRefusal
from simswarm.docker.compose.ports import ignored_addresses
from simswarm.docker.compose.schema import validate
from simswarm.docker.compose.variables import interpolate
from simswarm.docker.compose.yaml import StackDocument, text_of
from simswarm.docker.flags import BadValue, quoted
from simswarm.docker.values import variables
from simswarm.files.problems import InvalidYaml
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.image_names import reference_error
from simswarm.swarm.model.secrets_configs import SecretOrConfigKind

DeclaredT = TypeVar(
    "DeclaredT", compose.NetworkConfig, compose.VolumeConfig, compose.FileObjectConfig
)
FileKind = Literal["env_file", "secret", "config"]
ReadFile = Callable[[FileKind, str], bytes]
FileObjects = tuple[tuple[str, compose.FileObjectConfig], ...]
MOST_PORTS = 400_000
"""Both ends of a mapping count: 8000-8010:80-90 are 20."""
_RANGE = re.compile(r"\b([0-9]{1,5})-([0-9]{1,5})\b")
_UNSUPPORTED = (
    *("build", "cgroup_parent", "cgroupns_mode", "devices", "domainname", "external_links", "ipc"),
    *("links", "mac_address", "network_mode", "pid", "privileged", "restart", "security_opt"),
    *("shm_size", "userns_mode"),
)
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
    """A stack file."""

    name: str
    """Its name, as the user gives it."""
    content: str | StackDocument | Mapping[str, Any]
    """The text, or what was read from it."""

    def data(self, client: Client) -> Mapping[str, Any]:
        """Return the file's data.

        Raises:
            StackRefusal: docker can't read the file.
            ScenarioErrors: it is too large, or stands for too much.
        """
        match self.content:
            case str(text):
                try:
                    return StackDocument(text, self.name, client).content()
                except InvalidYaml as error:
                    raise StackRefusal(error.docker_message) from None
            case StackDocument() as document:
                return document.read_by(client).content()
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
    """Read stack files like `docker stack deploy`.

    Args:
        files: The files, in the order of the command's `-c`.
        environment: The variables.
        client: The version of docker's client: it changes what is allowed, and some meanings.
        read: Reads another file, by its path in the stack file; raises OSError.
        folder: The absolute path that relative ones begin at: the folder of the first file.
        purpose: The command that reads them.

    Raises:
        StackRefusal: docker refuses the files.
        ScenarioErrors: a file is too large, or stands for too much.
    """
    rules = client_of(client)
    remarks: list[Remark] = []
    contents: list[Mapping[str, Any]] = []
    for index, file in enumerate(files):
        with _in_file(index, remarks):
            contents.append(file.data(rules))
    version = _version(contents[0], rules)
    configs = []
    for index, content in enumerate(contents):
        with _in_file(index, remarks):
            if (other := _version(content, rules)) != version:
                words = f"version mismatched between two composefiles : {version} and {other}"
                raise StackRefusal(words, ("version",))
            loader = _Loader(rules, version, environment, read, folder, index, remarks)
            configs.append(loader.load(content, purpose))
    config = merge(configs, rules)
    if purpose != "deploy":
        return replace(config, remarks=tuple(remarks))
    remarks += _ignored(contents)
    with _in_file(0, remarks):
        if rules.checks_images:
            _check_images(config.services)
    return replace(config, remarks=tuple(remarks))


@contextmanager
def _in_file(index: int, remarks: list[Remark]) -> Iterator[None]:
    try:
        yield
    except StackRefusal as error:
        error.file, error.remarks = index, tuple(remarks)
        raise


def _version(content: Mapping[str, Any], client: Client) -> str:
    given = text_of(content["version"]) if "version" in content else None
    if client.before_23:
        return {None: "1.0", "3": "3.0"}.get(given, given or "")
    return f"3.{client.newest_schema}" if given in (None, "", "3") else given


def _services(content: Mapping[str, Any]) -> Iterator[tuple[str, Mapping[str, Any]]]:
    services = content.get("services")
    if isinstance(services, Mapping):
        for name, service in services.items():
            if isinstance(service, Mapping):
                yield name, service


def _explained(keys: Iterable[str], reasons: Mapping[str, str]) -> str:
    return "\n\n".join(f"{key}: {reasons[key]}" for key in sorted(keys))


def first_uses(content: Mapping[str, Any], keys: Iterable[str]) -> dict[str, Path]:
    """Return which of these keys services have, each with its first place."""
    used: dict[str, Path] = {}
    for name, service in _services(content):
        for key in keys:
            if key in service:
                used.setdefault(key, ("services", name, key))
    return used


def _ignored(contents: Sequence[Mapping[str, Any]]) -> Iterator[Remark]:
    """Yield docker's remarks on keys that have no effect, one of each kind."""
    for keys, reasons in ((_UNSUPPORTED, None), (_DEPRECATED, _DEPRECATED)):
        used: dict[str, tuple[Path, int]] = {}
        for index, content in enumerate(contents):
            for key, path in first_uses(content, keys).items():
                used.setdefault(key, (path, index))
        if used:
            names = sorted(used)
            text = (
                f"Ignoring unsupported options: {', '.join(names)}\n"
                if reasons is None
                else f"Ignoring deprecated options:\n\n{_explained(names, reasons)}\n"
            )
            yield Remark(text, *used[names[0]])


def _limit_ports(content: Mapping[str, Any]) -> None:
    """Refuse ranges of ports that would fill the memory: they are short, and stand for many."""
    count = 0
    for name, service in _services(content):
        ports = service.get("ports")
        if not isinstance(ports, list):
            continue
        for entry in ports:
            count += sum(abs(int(end) - int(start)) for start, end in _RANGE.findall(str(entry)))
            if count > MOST_PORTS:
                message = f"more than {MOST_PORTS:,} published ports are not supported"
                raise StackRefusal(message, ("services", name, "ports"))


def _check_images(services: Sequence[compose.ServiceConfig]) -> None:
    for service in services:
        if reason := reference_error(service.image) if service.image else "no image specified":
            words = f"invalid image reference for service {service.name}: {reason}"
            raise StackRefusal(words, ("services", service.name, "image"))


class _Loader(NamedTuple):
    """Reads one stack file."""

    client: Client
    version: str
    environment: Mapping[str, str]
    read: ReadFile
    folder: str
    file: int
    remarks: list[Remark]

    def load(self, content: Mapping[str, Any], purpose: Purpose) -> Config:
        """Return the file, without the remarks on it."""
        self._refuse_forbidden(content)
        if purpose != "config without variables":
            content = interpolate(content, self.environment)
        _limit_ports(content)
        refusals = list(validate(content, self.version, self.client))
        if refusals:
            refusals[0].others = tuple(refusals[1:])
            raise refusals[0]
        services = tuple(self._service(*one) for one in content.get("services", {}).items())
        return Config(
            self.client.name,
            services,
            self._declared(content, "networks", NETWORK),
            self._declared(content, "volumes", VOLUME),
            self._with_contents("secret", self._declared(content, "secrets", FILE_OBJECT)),
            self._with_contents("config", self._declared(content, "configs", FILE_OBJECT)),
            version=self.version,
            extensions=tuple(item for item in content.items() if item[0].startswith("x-")),
        )

    def _refuse_forbidden(self, content: Mapping[str, Any]) -> None:
        used = first_uses(content, _FORBIDDEN)
        if used:
            words = _explained(used, _FORBIDDEN)
            message = f"Compose file contains unsupported options:\n\n{words}\n"
            raise StackRefusal(message, next(iter(used.values())), key=True)

    def _warn(self, words: str, path: Path) -> None:
        text = f'time="<time>" level=warning msg={quoted(words)}'
        self.remarks.append(Remark(text, path, self.file))

    def _absolute(self, path: str) -> str:
        if path.startswith("/"):
            return path
        return posixpath.normpath(posixpath.join(self.folder, path))

    def _service(self, name: str, content: Mapping[str, Any]) -> compose.ServiceConfig:
        path = ("services", name)
        service = decode_service(name, content, self.client)
        for index, one in enumerate(content.get("ports") or ()):
            for port in ignored_addresses(one):
                shown = re.sub(r"[][]", "", port) if self.client.before_23 else port
                words = f"ignoring IP-address ({shown}) service will listen on '0.0.0.0'"
                self._warn(words, (*path, "ports", index))
        files = content.get("env_file", ())
        files = [files] if isinstance(files, str) else files
        environment: dict[str, str | None] = {}
        for index, file in enumerate(files):
            environment |= self._variables(file, (*path, "env_file", index))
        environment = self._filled(environment) | self._filled(dict(service.environment))
        volumes = (
            self._volume(one, (*path, "volumes", index))
            for index, one in enumerate(service.volumes)
        )
        return replace(
            service, environment=tuple(sorted(environment.items())), volumes=tuple(volumes)
        )

    def _filled(self, variables: Mapping[str, str | None]) -> dict[str, str | None]:
        """Return variables with the environment's values where they have none."""
        return {key: one or self.environment.get(key, one) for key, one in variables.items()}

    def _variables(self, file: str, path: Path) -> dict[str, str]:
        absolute = self._absolute(file)
        invalid = "" if self.client.before_28 else f"invalid env file ({absolute}): "
        try:
            found = variables(self.read("env_file", file), self.environment.get)
        except OSError as error:
            invalid = invalid if isinstance(error, IsADirectoryError) else ""
            raise StackRefusal(f"{invalid}{reason(error, absolute)}", path) from None
        except BadValue as error:
            invalid = invalid or "poorly formatted environment: "
            raise StackRefusal(f"{invalid}{error}", path) from None
        return {name: value for name, _, value in (one.partition("=") for one in found)}

    def _volume(
        self, volume: compose.ServiceVolumeConfig, path: Path
    ) -> compose.ServiceVolumeConfig:
        source = volume.source
        if volume.type != "bind":
            return volume
        if not source:
            words = 'invalid mount config for type "bind": field Source must not be empty'
            raise StackRefusal(words, path)
        if source.startswith("~") and "HOME" in self.environment:
            source = self.environment["HOME"] + source[1:]
        elif source.startswith("~"):
            self._warn("cannot expand '~', because the environment lacks HOME", path)
        is_windows = re.match(r"[A-Za-z]:[\\/]|\\\\[^\\]+\\", source) is not None
        return replace(volume, source=source if is_windows else self._absolute(source))

    def _declared(
        self, content: Mapping[str, Any], section: str, decoder: Decoder
    ) -> tuple[tuple[str, DeclaredT], ...]:
        """Return the networks, volumes, secrets or configs that the file declares."""
        given = content.get(section, {})
        found = decode_section(section, given, decoder, self.client)
        return tuple(
            (key, self._named(section, key, found[key], given[key])) for key in sorted(found)
        )

    def _named(
        self, section: str, key: str, declared: DeclaredT, given: Mapping[str, Any] | None
    ) -> DeclaredT:
        """Return an object with its own name, if it has one, and with its content."""
        kind = section[:-1]
        path: Path = (section, key)
        if not declared.external:
            return declared
        if isinstance(declared, compose.VolumeConfig):
            for name in ("driver", "driver_opts", "labels"):
                if getattr(declared, name):
                    words = f'conflicting parameters "external" and "{name}" specified for volume'
                    raise StackRefusal(f'{words} "{key}"', (*path, name))
        external = (given or {}).get("external")
        old_name = external.get("name") if isinstance(external, Mapping) else None
        if not old_name:
            return replace(declared, name=declared.name or key)
        both = f"{kind}.external.name and {kind}.name conflict"
        if declared.name:
            raise StackRefusal(f"{kind} {key}: {both}; only use {kind}.name", path)
        if int(self.version.partition(".")[2]) >= (4 if kind == "volume" else 5):
            instead = f"{kind}.external.name is deprecated in favor of {kind}.name"
            self._warn(f"{kind} {key}: {instead}", (*path, "external"))
        return replace(declared, name=old_name)

    def _with_contents(self, kind: SecretOrConfigKind, found: FileObjects) -> FileObjects:
        """Add to secrets or configs what their files hold."""
        return tuple((key, self._with_content(kind, key, one)) for key, one in found)

    def _with_content(
        self, kind: SecretOrConfigKind, key: str, declared: compose.FileObjectConfig
    ) -> compose.FileObjectConfig:
        if declared.external:
            return declared
        if declared.driver:
            if declared.file:
                both = f"{kind}.driver and {kind}.file conflict"
                words = f"{kind} {key}: {both}; only use {kind}.driver"
                raise StackRefusal(words, (f"{kind}s", key))
            return declared
        path = self._absolute(declared.file)
        try:
            return replace(declared, file=path, data=self.read(kind, declared.file))
        except OSError as error:
            return replace(declared, file=path, unreadable=reason(error, path))


def reason(error: OSError, path: str) -> str:
    """Say like Go why a file can't be read."""
    verb = "read" if isinstance(error, IsADirectoryError) else "open"
    return f"{verb} {path}: {(error.strerror or 'invalid argument').lower()}"
