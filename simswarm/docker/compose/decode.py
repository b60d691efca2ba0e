"""Decodes the validated content of a stack file into the types of `docker/compose/model.py`.

Schema validation has already checked most types. Like the Docker CLI, this module decodes an entire
service and then reports all conversion errors together.

Source: docker/cli cli/compose/loader/loader.go; mapstructure.go for the error messages.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from simswarm.docker import values
from simswarm.docker.compose import model as compose
from simswarm.docker.compose.client import Client
from simswarm.docker.compose.model import Path, StackRefusal
from simswarm.docker.compose.ports import parse_ports
from simswarm.docker.compose.volumes import parse_volume
from simswarm.docker.compose.yaml import format_go_value, get_go_type_name
from simswarm.docker.flags import BadValue
from simswarm.docker.shell_words import split_shell_words
from simswarm.swarm.base.values import Value, replace

_GO_NAMES = {"healthcheck": "HealthCheck", "dns": "DNS"}
_KEPT_NAMES = ("cpus", "isolation", "memory", "nocopy", "pids", "subpath", "tty")


class _WrongTypeError(Exception):
    """The error for a value of the wrong type. `{}` in the message stands for the field's name."""


class _DecodeLocation(NamedTuple):
    """The location being decoded, with the client rules and the errors collected so far."""

    path: Path
    client: Client
    errors: list[tuple[str, Path]]
    name: str = ""
    """The location as Docker's errors name it, such as `Deploy.Resources.Limits.memory`."""

    def with_field(self, key: str | int) -> _DecodeLocation:
        if isinstance(key, int):
            name = f"{self.name}[{key}]"
        else:
            is_kept = "_" in key or key in _KEPT_NAMES
            name = key if is_kept else _GO_NAMES.get(key, key.capitalize())
            name = f"{self.name}.{name}" if self.name else name
        return self._replace(path=(*self.path, key), name=name)

    def with_map_key(self, key: str) -> _DecodeLocation:
        """Return the location of an entry in a mapping whose keys are user-defined names."""
        return self._replace(path=(*self.path, key), name=f"{self.name}[{key}]")


Decoder = Callable[[Any, _DecodeLocation], Any]


def _make_scalar_decoder(convert: Callable[[Any], Any]) -> Decoder:
    """Return a decoder that applies `convert` to a value and records its errors."""

    def decode(value: Any, location: _DecodeLocation) -> Any:
        try:
            return convert(value)
        except BadValue as error:
            location.errors.append((f"error decoding '{location.name}': {error}", location.path))
        except _WrongTypeError as error:
            location.errors.append((str(error).format(f"'{location.name}'"), location.path))
        return None

    return decode


def _make_struct_decoder(kind: type[Value], /, **fields: Decoder) -> Decoder:
    """Return a decoder that converts a YAML mapping to an instance of `kind`.

    Fields whose keys are missing or null keep their defaults.
    """

    def decode(value: Any, location: _DecodeLocation) -> Any:
        if value is None:
            return None
        if not isinstance(value, Mapping):  # possible where the schema has no type check
            actual_type = "slice" if isinstance(value, list) else get_go_type_name(value)
            location.errors.append(
                (f"'{location.name}' expected a map, got '{actual_type}'", location.path)
            )
            return None
        decoded = {
            key: field(value[key], location.with_field(key))
            for key, field in fields.items()
            if value.get(key) is not None
        }
        return kind(**{key: item for key, item in decoded.items() if item is not None})

    return decode


def _make_list_decoder(item: Decoder) -> Decoder:
    def decode(value: Any, location: _DecodeLocation) -> Any:
        return tuple(
            item(element, location.with_field(index)) for index, element in enumerate(value)
        )

    return decode


def _make_map_decoder(item: Decoder) -> Decoder:
    """Return a decoder for a mapping from names to entries, or for a list of names only."""

    def decode(value: Any, location: _DecodeLocation) -> Any:
        entries = value if isinstance(value, Mapping) else dict.fromkeys(value)
        return tuple(
            (key, item(entries[key], location.with_map_key(key))) for key in sorted(entries)
        )

    return decode


def _make_short_or_long_decoder(parse: Callable[[str], Any], long: Decoder) -> Decoder:
    """Return a decoder for values with a short (string) and a long (mapping) syntax."""
    short = _make_scalar_decoder(parse)
    return lambda value, location: (short if isinstance(value, str) else long)(value, location)


def _decode_string(value: Any) -> str:
    if isinstance(value, str):
        return value
    kind = get_go_type_name(value)
    shown = format_go_value(value)
    raise _WrongTypeError(
        f"{{}} expected type 'string', got unconvertible type '{kind}', value: '{shown}'"
    )


def _decode_unsigned(value: int | float) -> int:
    if value < 0:
        shown = value if isinstance(value, int) else f"{value:f}"
        raise _WrongTypeError(f"cannot parse {{}}, {shown} overflows uint")
    return int(value)


def _decode_key_value_pairs(value: Any) -> compose.Environment:
    """Parse `KEY: value` or `- KEY=value` entries. A key without a value maps to None."""
    if isinstance(value, Mapping):
        pairs = {
            key: None if item is None else format_go_value(item) for key, item in value.items()
        }
    else:
        parts = [entry.partition("=") for entry in value]
        pairs = {key: rest if equals else None for key, equals, rest in parts}
    return tuple(sorted(pairs.items()))


def _decode_labels(value: Any) -> tuple[tuple[str, str], ...]:
    return tuple((key, text or "") for key, text in _decode_key_value_pairs(value))


def _decode_extra_hosts(value: Any, location: _DecodeLocation) -> tuple[str, ...]:
    if isinstance(value, Mapping):
        hosts = sorted(
            f"{key}:{format_go_value(entry)}" for key, entry in value.items() if entry is not None
        )
    elif location.client.before_25:
        return tuple(value)
    else:
        hosts = [entry.replace("=", ":", 1) for entry in value if "=" in entry or ":" in entry]
    if location.client.before_25:
        return tuple(hosts)
    return tuple(re.sub(r"^([^:]*:)\[(.+)\]$", r"\1\2", host, flags=re.DOTALL) for host in hosts)


def _decode_ports(value: Any, location: _DecodeLocation) -> Any:
    ports: list[compose.ServicePortConfig] = []
    for index, entry in enumerate(value):
        if isinstance(entry, Mapping):
            ports.append(_PORT(entry, location.with_field(index)))
            continue
        try:
            if isinstance(entry, float):
                raise BadValue("invalid type float64 for port")
            ports += parse_ports(format_go_value(entry))
        except BadValue as error:
            location.errors.append(
                (f"error decoding '{location.name}': {error}", (*location.path, index))
            )
            break
    return tuple(ports)


def _decode_size(value: Any, location: _DecodeLocation) -> Any:
    parse = values.parse_size if location.client.before_23 else _parse_size_since_client_23
    return _make_scalar_decoder(parse)(value, location)


def _parse_size_since_client_23(text: str) -> int:
    """Parse a memory size as client 23.0 and later do: lenient with numbers, strict with units."""
    match = re.fullmatch(r"(.*[0-9. ])([^0-9. ]*)", text, re.DOTALL)
    if match is None:
        raise BadValue(f"invalid size: '{text}'")
    number = match[1].removesuffix(" ")
    unit = match[2].lower()
    if re.fullmatch(r"[-+]?([0-9]+\.?[0-9]*|\.[0-9]+)(e[-+]?[0-9]{1,3})?", number, re.I) is None:
        raise BadValue(f'strconv.ParseFloat: parsing "{number}": invalid syntax')
    if float(number) < 0:
        raise BadValue(f"invalid size: '{text}'")
    if re.fullmatch(r"([kmgtp](i?b)?|b)?", unit) is None:
        raise BadValue(f"invalid suffix: '{unit if len(unit) < 4 else match[2]}'")
    amount = float(number) * 1024 ** " kmgtp".find(unit[:1].strip("b") or " ")
    return int(amount) if amount < 2**63 else -(2**63)


def _decode_subpath(value: Any, location: _DecodeLocation) -> Any:
    return None if location.client.before_28 else _STRING(value, location)


def _decode_ulimit(value: Any) -> compose.Ulimit:
    if isinstance(value, Mapping):
        return compose.Ulimit(soft=int(value["soft"]), hard=int(value["hard"]))
    if isinstance(value, bool) or not isinstance(value, int):
        raise BadValue(f"invalid type {get_go_type_name(value)} for ulimits")
    return compose.Ulimit(value)


def _decode_ipam(value: Mapping[str, Any]) -> compose.Ipam:
    subnets = tuple(config.get("subnet", "") for config in value.get("config") or ())
    return compose.Ipam(value.get("driver") or "", subnets)


def _decode_external_field(value: Any) -> bool:
    return value is True or isinstance(value, Mapping)


_STRING = _make_scalar_decoder(_decode_string)
_DURATION = _make_scalar_decoder(values.parse_duration)
_COUNT = _make_scalar_decoder(_decode_unsigned)
_BOOL = _make_scalar_decoder(bool)
_FLOAT = _make_scalar_decoder(float)
_INTEGER = _make_scalar_decoder(int)
_LABELS = _make_scalar_decoder(_decode_labels)
_ENVIRONMENT = _make_scalar_decoder(_decode_key_value_pairs)
_STRINGS = _make_scalar_decoder(lambda value: (value,) if isinstance(value, str) else tuple(value))
_COMMAND = _make_scalar_decoder(
    lambda value: split_shell_words(value) if isinstance(value, str) else tuple(value)
)
_TEST = _make_scalar_decoder(
    lambda value: ("CMD-SHELL", value) if isinstance(value, str) else tuple(value)
)
_PORT = _make_struct_decoder(
    compose.ServicePortConfig, mode=_STRING, target=_COUNT, published=_COUNT, protocol=_STRING
)
_VOLUME = _make_struct_decoder(
    compose.ServiceVolumeConfig,
    type=_STRING,
    source=_STRING,
    target=_STRING,
    read_only=_BOOL,
    consistency=_STRING,
    bind=_make_struct_decoder(compose.VolumeBind, propagation=_STRING),
    volume=_make_struct_decoder(compose.VolumeVolume, nocopy=_BOOL, subpath=_decode_subpath),
    tmpfs=_make_struct_decoder(compose.VolumeTmpfs, size=_INTEGER),
)
_REFERENCE = _make_struct_decoder(
    compose.FileReference, source=_STRING, target=_STRING, uid=_STRING, gid=_STRING, mode=_COUNT
)
_REFERENCES = _make_list_decoder(_make_short_or_long_decoder(compose.FileReference, _REFERENCE))
_UPDATE = _make_struct_decoder(
    compose.UpdateConfig,
    parallelism=_COUNT,
    delay=_DURATION,
    failure_action=_STRING,
    monitor=_DURATION,
    max_failure_ratio=_FLOAT,
    order=_STRING,
)
_GENERIC = _make_struct_decoder(compose.GenericResource, kind=_STRING, value=_INTEGER)
_RESOURCES = _make_struct_decoder(
    compose.Resources,
    cpus=_STRING,
    memory=_decode_size,
    pids=_INTEGER,
    generic_resources=_make_list_decoder(
        lambda value, location: _GENERIC(
            value.get("discrete_resource_spec"), location.with_field("discrete_resource_spec")
        )
    ),
)
_DEPLOY = _make_struct_decoder(
    compose.DeployConfig,
    mode=_STRING,
    replicas=_COUNT,
    labels=_LABELS,
    update_config=_UPDATE,
    rollback_config=_UPDATE,
    resources=_make_struct_decoder(
        compose.DeployResources, limits=_RESOURCES, reservations=_RESOURCES
    ),
    restart_policy=_make_struct_decoder(
        compose.RestartPolicy,
        condition=_STRING,
        delay=_DURATION,
        max_attempts=_COUNT,
        window=_DURATION,
    ),
    placement=_make_struct_decoder(
        compose.Placement,
        constraints=_STRINGS,
        preferences=_make_scalar_decoder(
            lambda value: tuple(entry.get("spread", "") for entry in value)
        ),
        max_replicas_per_node=_COUNT,
    ),
    endpoint_mode=_STRING,
)
_SERVICE: Mapping[str, Decoder] = {
    **dict.fromkeys(("image", "hostname", "isolation", "restart", "stop_signal"), _STRING),
    **dict.fromkeys(("user", "working_dir"), _STRING),
    **dict.fromkeys(("cap_add", "cap_drop", "dns", "dns_search"), _STRINGS),
    **dict.fromkeys(("command", "entrypoint"), _COMMAND),
    **dict.fromkeys(("configs", "secrets"), _REFERENCES),
    **dict.fromkeys(("init", "read_only", "stdin_open", "tty"), _BOOL),
    **dict.fromkeys(("labels", "sysctls"), _LABELS),
    "credential_spec": _make_struct_decoder(
        compose.CredentialSpec, config=_STRING, file=_STRING, registry=_STRING
    ),
    "deploy": _DEPLOY,
    "environment": _ENVIRONMENT,
    "extra_hosts": _decode_extra_hosts,
    "healthcheck": _make_struct_decoder(
        compose.HealthCheck,
        test=_TEST,
        timeout=_DURATION,
        interval=_DURATION,
        retries=_COUNT,
        start_period=_DURATION,
        start_interval=_DURATION,
        disable=_BOOL,
    ),
    "logging": _make_struct_decoder(compose.Logging, driver=_STRING, options=_LABELS),
    "networks": _make_map_decoder(
        _make_struct_decoder(
            compose.ServiceNetworkConfig,
            aliases=_STRINGS,
            driver_opts=_LABELS,
            ipv4_address=_STRING,
            ipv6_address=_STRING,
        )
    ),
    "oom_score_adj": _INTEGER,
    "ports": _decode_ports,
    "stop_grace_period": _DURATION,
    "ulimits": _make_map_decoder(_make_scalar_decoder(_decode_ulimit)),
    "volumes": _make_list_decoder(_make_short_or_long_decoder(parse_volume, _VOLUME)),
}
_COMMON_FIELDS = {
    "name": _STRING,
    "driver": _STRING,
    "driver_opts": _LABELS,
    "external": _make_scalar_decoder(_decode_external_field),
    "labels": _LABELS,
}
NETWORK = _make_struct_decoder(
    compose.NetworkConfig,
    **_COMMON_FIELDS,
    ipam=_make_scalar_decoder(_decode_ipam),
    internal=_BOOL,
    attachable=_BOOL,
)
VOLUME = _make_struct_decoder(compose.VolumeConfig, **_COMMON_FIELDS)
FILE_OBJECT = _make_struct_decoder(
    compose.FileObjectConfig, **_COMMON_FIELDS, file=_STRING, template_driver=_STRING
)


def decode_service(name: str, content: Mapping[str, Any], client: Client) -> compose.ServiceConfig:
    """Decode one service of a stack file.

    Raises:
        StackRefusal: a value can't be converted.
    """
    location = _DecodeLocation(("services", name), client, [])
    service = _make_struct_decoder(compose.ServiceConfig, name=_STRING, **_SERVICE)(
        {**content, "name": name}, location
    )
    if "shm_size" in content:  # Swarm ignores it, but Docker still checks its type
        _STRING(content["shm_size"], location.with_field("shm_size"))
    _raise_decode_errors(location)
    assert isinstance(service, compose.ServiceConfig)
    unused = (
        (key, _normalize_ignored_value(key, content[key])) for key in content if key not in _SERVICE
    )
    return replace(service, unused=tuple(unused))


def _normalize_ignored_value(key: str, value: Any) -> Any:
    """Normalize the value of a key that Swarm ignores to the form that `stack config` prints."""
    match key, value:
        case "build", str():
            return {"context": value}
        case "build", Mapping():
            return {name: _normalize_ignored_value(name, part) for name, part in value.items()}
        case "args" | "labels", _:
            return dict(_decode_key_value_pairs(value))
        case "env_file" | "tmpfs", str():
            return [value]
        case "expose", _:
            return [format_go_value(port) for port in value]
    return value


def decode_section(
    section: str, content: Mapping[str, Any], decoder: Decoder, client: Client
) -> dict[str, Any]:
    """Return the networks, volumes, secrets or configs that a file declares.

    Raises:
        StackRefusal: a value can't be converted.
    """
    location = _DecodeLocation((section,), client, [])
    decoded = {
        key: decoder({} if entry is None else entry, location.with_map_key(key))
        for key, entry in content.items()
    }
    _raise_decode_errors(location)
    return decoded


def _raise_decode_errors(location: _DecodeLocation) -> None:
    """Raise a single `StackRefusal` with all collected errors, if there are any."""
    if not location.errors:
        return
    errors = sorted(location.errors)
    if location.client.before_28:
        head = f"{len(errors)} error(s) decoding:"
        lines = [f"* {text}" for text, _ in errors]
    else:
        head = "decoding failed due to the following error(s):"
        lines = [text for text, _ in errors]
    raise StackRefusal("\n".join((head, "", *lines)), errors[0][1])
