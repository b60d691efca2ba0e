"""Turns the checked content of a stack file into the values of `docker/compose/model.py`.

The schema has settled the types of nearly everything. Docker's client decodes a service at once and
then reports everything that can't be converted.

Source: docker/cli cli/compose/loader/loader.go; mapstructure.go for the words of errors.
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
from simswarm.docker.compose.yaml import go_type, text_of
from simswarm.docker.flags import BadValue
from simswarm.docker.shell_words import shell_words
from simswarm.swarm.base.values import Value, replace

_GO_NAMES = {"healthcheck": "HealthCheck", "dns": "DNS"}
_KEPT_NAMES = ("cpus", "isolation", "memory", "nocopy", "pids", "subpath", "tty")


class _Wrong(Exception):
    """A value has the wrong type; `{}` in the text stands for its place."""


class _Place(NamedTuple):
    """A part of the content that is being decoded."""

    path: Path
    client: Client
    errors: list[tuple[str, Path]]
    name: str = ""
    """The place as docker names it: `Deploy.Resources.Limits.memory`."""

    def at(self, key: str | int) -> _Place:
        if isinstance(key, int):
            name = f"{self.name}[{key}]"
        else:
            is_kept = "_" in key or key in _KEPT_NAMES
            name = key if is_kept else _GO_NAMES.get(key, key.capitalize())
            name = f"{self.name}.{name}" if self.name else name
        return self._replace(path=(*self.path, key), name=name)

    def named(self, key: str) -> _Place:
        """Return an entry of a mapping whose keys are names."""
        return self._replace(path=(*self.path, key), name=f"{self.name}[{key}]")


Decoder = Callable[[Any, _Place], Any]


def _leaf(convert: Callable[[Any], Any]) -> Decoder:
    """Return a decoder of single values."""

    def decode(value: Any, place: _Place) -> Any:
        try:
            return convert(value)
        except BadValue as error:
            place.errors.append((f"error decoding '{place.name}': {error}", place.path))
        except _Wrong as error:
            place.errors.append((str(error).format(f"'{place.name}'"), place.path))
        return None

    return decode


def _part(kind: type[Value], /, **fields: Decoder) -> Decoder:
    """Return a decoder of mappings. Keys without a value keep their default."""

    def decode(value: Any, place: _Place) -> Any:
        if value is None:
            return None
        if not isinstance(value, Mapping):  # where the schema checks nothing
            kind_of = "slice" if isinstance(value, list) else go_type(value)
            place.errors.append((f"'{place.name}' expected a map, got '{kind_of}'", place.path))
            return None
        found = {
            key: field(value[key], place.at(key))
            for key, field in fields.items()
            if value.get(key) is not None
        }
        return kind(**{key: one for key, one in found.items() if one is not None})

    return decode


def _many(item: Decoder) -> Decoder:
    def decode(value: Any, place: _Place) -> Any:
        return tuple(item(one, place.at(index)) for index, one in enumerate(value))

    return decode


def _named(item: Decoder) -> Decoder:
    """Return a decoder of mappings from names to parts; a list has names alone."""

    def decode(value: Any, place: _Place) -> Any:
        entries = value if isinstance(value, Mapping) else dict.fromkeys(value)
        return tuple((key, item(entries[key], place.named(key))) for key in sorted(entries))

    return decode


def _short(parse: Callable[[str], Any], long: Decoder) -> Decoder:
    """Return a decoder of values that are a text or a mapping."""
    short = _leaf(parse)
    return lambda value, place: (short if isinstance(value, str) else long)(value, place)


def _text(value: Any) -> str:
    if isinstance(value, str):
        return value
    kind, shown = go_type(value), text_of(value)
    raise _Wrong(f"{{}} expected type 'string', got unconvertible type '{kind}', value: '{shown}'")


def _unsigned(value: int | float) -> int:
    if value < 0:
        shown = value if isinstance(value, int) else f"{value:f}"
        raise _Wrong(f"cannot parse {{}}, {shown} overflows uint")
    return int(value)


def _pairs(value: Any) -> compose.Environment:
    """Read `KEY: value` or `- KEY=value`; None: a name alone."""
    if isinstance(value, Mapping):
        found = {key: None if one is None else text_of(one) for key, one in value.items()}
    else:
        parts = [one.partition("=") for one in value]
        found = {key: rest if equals else None for key, equals, rest in parts}
    return tuple(sorted(found.items()))


def _labels(value: Any) -> tuple[tuple[str, str], ...]:
    return tuple((key, one or "") for key, one in _pairs(value))


def _hosts(value: Any, place: _Place) -> tuple[str, ...]:
    if isinstance(value, Mapping):
        hosts = sorted(f"{key}:{text_of(one)}" for key, one in value.items() if one is not None)
    elif place.client.before_25:
        return tuple(value)
    else:
        hosts = [
            one.replace("=", ":", 1) if "=" in one else one
            for one in value
            if "=" in one or ":" in one
        ]
    if place.client.before_25:
        return tuple(hosts)
    return tuple(re.sub(r"^([^:]*:)\[(.+)\]$", r"\1\2", one, flags=re.DOTALL) for one in hosts)


def _ports(value: Any, place: _Place) -> Any:
    found: list[compose.ServicePortConfig] = []
    for index, one in enumerate(value):
        if isinstance(one, Mapping):
            found.append(_PORT(one, place.at(index)))
            continue
        try:
            if isinstance(one, float):
                raise BadValue("invalid type float64 for port")
            found += parse_ports(text_of(one))
        except BadValue as error:
            place.errors.append((f"error decoding '{place.name}': {error}", (*place.path, index)))
            break
    return tuple(found)


def _size(value: Any, place: _Place) -> Any:
    parse = values.size if place.client.before_23 else _new_size
    return _leaf(parse)(value, place)


def _new_size(text: str) -> int:
    """Parse an amount of memory as docker does since 23.0: it is more lenient with numbers and
    stricter with units."""
    found = re.fullmatch(r"(.*[0-9. ])([^0-9. ]*)", text, re.DOTALL)
    if found is None:
        raise BadValue(f"invalid size: '{text}'")
    number, unit = found[1].removesuffix(" "), found[2].lower()
    if re.fullmatch(r"[-+]?([0-9]+\.?[0-9]*|\.[0-9]+)(e[-+]?[0-9]{1,3})?", number, re.I) is None:
        raise BadValue(f'strconv.ParseFloat: parsing "{number}": invalid syntax')
    if float(number) < 0:
        raise BadValue(f"invalid size: '{text}'")
    if re.fullmatch(r"([kmgtp](i?b)?|b)?", unit) is None:
        raise BadValue(f"invalid suffix: '{unit if len(unit) < 4 else found[2]}'")
    amount = float(number) * 1024 ** " kmgtp".find(unit[:1].strip("b") or " ")
    return int(amount) if amount < 2**63 else -(2**63)


def _subpath(value: Any, place: _Place) -> Any:
    return None if place.client.before_28 else _TEXT(value, place)


def _ulimit(value: Any) -> compose.Ulimit:
    if isinstance(value, Mapping):
        return compose.Ulimit(soft=int(value["soft"]), hard=int(value["hard"]))
    if isinstance(value, bool) or not isinstance(value, int):
        raise BadValue(f"invalid type {go_type(value)} for ulimits")
    return compose.Ulimit(value)


def _ipam(value: Mapping[str, Any]) -> compose.Ipam:
    subnets = tuple(one.get("subnet", "") for one in value.get("config") or ())
    return compose.Ipam(value.get("driver") or "", subnets)


def _external(value: Any) -> bool:
    return value is True or isinstance(value, Mapping)


_TEXT, _SPAN, _COUNT = _leaf(_text), _leaf(values.duration), _leaf(_unsigned)
_SWITCH, _REAL, _INTEGER = _leaf(bool), _leaf(float), _leaf(int)
_LABELS, _ENVIRONMENT = _leaf(_labels), _leaf(_pairs)
_TEXTS = _leaf(lambda value: (value,) if isinstance(value, str) else tuple(value))
_COMMAND = _leaf(lambda value: shell_words(value) if isinstance(value, str) else tuple(value))
_TEST = _leaf(lambda value: ("CMD-SHELL", value) if isinstance(value, str) else tuple(value))
_PORT = _part(
    compose.ServicePortConfig, mode=_TEXT, target=_COUNT, published=_COUNT, protocol=_TEXT
)
_VOLUME = _part(
    compose.ServiceVolumeConfig,
    type=_TEXT,
    source=_TEXT,
    target=_TEXT,
    read_only=_SWITCH,
    consistency=_TEXT,
    bind=_part(compose.VolumeBind, propagation=_TEXT),
    volume=_part(compose.VolumeVolume, nocopy=_SWITCH, subpath=_subpath),
    tmpfs=_part(compose.VolumeTmpfs, size=_INTEGER),
)
_REFERENCE = _part(
    compose.FileReference, source=_TEXT, target=_TEXT, uid=_TEXT, gid=_TEXT, mode=_COUNT
)
_REFERENCES = _many(_short(compose.FileReference, _REFERENCE))
_UPDATE = _part(
    compose.UpdateConfig,
    parallelism=_COUNT,
    delay=_SPAN,
    failure_action=_TEXT,
    monitor=_SPAN,
    max_failure_ratio=_REAL,
    order=_TEXT,
)
_GENERIC = _part(compose.GenericResource, kind=_TEXT, value=_INTEGER)
_RESOURCES = _part(
    compose.Resources,
    cpus=_TEXT,
    memory=_size,
    pids=_INTEGER,
    generic_resources=_many(
        lambda value, place: _GENERIC(
            value.get("discrete_resource_spec"), place.at("discrete_resource_spec")
        )
    ),
)
_DEPLOY = _part(
    compose.DeployConfig,
    mode=_TEXT,
    replicas=_COUNT,
    labels=_LABELS,
    update_config=_UPDATE,
    rollback_config=_UPDATE,
    resources=_part(compose.DeployResources, limits=_RESOURCES, reservations=_RESOURCES),
    restart_policy=_part(
        compose.RestartPolicy, condition=_TEXT, delay=_SPAN, max_attempts=_COUNT, window=_SPAN
    ),
    placement=_part(
        compose.Placement,
        constraints=_TEXTS,
        preferences=_leaf(lambda value: tuple(one.get("spread", "") for one in value)),
        max_replicas_per_node=_COUNT,
    ),
    endpoint_mode=_TEXT,
)
_SERVICE: Mapping[str, Decoder] = {
    **dict.fromkeys(("image", "hostname", "isolation", "restart", "stop_signal"), _TEXT),
    **dict.fromkeys(("user", "working_dir"), _TEXT),
    **dict.fromkeys(("cap_add", "cap_drop", "dns", "dns_search"), _TEXTS),
    **dict.fromkeys(("command", "entrypoint"), _COMMAND),
    **dict.fromkeys(("configs", "secrets"), _REFERENCES),
    **dict.fromkeys(("init", "read_only", "stdin_open", "tty"), _SWITCH),
    **dict.fromkeys(("labels", "sysctls"), _LABELS),
    "credential_spec": _part(compose.CredentialSpec, config=_TEXT, file=_TEXT, registry=_TEXT),
    "deploy": _DEPLOY,
    "environment": _ENVIRONMENT,
    "extra_hosts": _hosts,
    "healthcheck": _part(
        compose.HealthCheck,
        test=_TEST,
        timeout=_SPAN,
        interval=_SPAN,
        retries=_COUNT,
        start_period=_SPAN,
        start_interval=_SPAN,
        disable=_SWITCH,
    ),
    "logging": _part(compose.Logging, driver=_TEXT, options=_LABELS),
    "networks": _named(
        _part(
            compose.ServiceNetworkConfig,
            aliases=_TEXTS,
            driver_opts=_LABELS,
            ipv4_address=_TEXT,
            ipv6_address=_TEXT,
        )
    ),
    "oom_score_adj": _INTEGER,
    "ports": _ports,
    "stop_grace_period": _SPAN,
    "ulimits": _named(_leaf(_ulimit)),
    "volumes": _many(_short(parse_volume, _VOLUME)),
}
_DECLARED = {
    "name": _TEXT,
    "driver": _TEXT,
    "driver_opts": _LABELS,
    "external": _leaf(_external),
    "labels": _LABELS,
}
NETWORK = _part(
    compose.NetworkConfig,
    **_DECLARED,
    ipam=_leaf(_ipam),
    internal=_SWITCH,
    attachable=_SWITCH,
)
VOLUME = _part(compose.VolumeConfig, **_DECLARED)
FILE_OBJECT = _part(compose.FileObjectConfig, **_DECLARED, file=_TEXT, template_driver=_TEXT)


def decode_service(name: str, content: Mapping[str, Any], client: Client) -> compose.ServiceConfig:
    """Return a service of a stack file.

    Raises:
        StackRefusal: a value can't be converted.
    """
    place = _Place(("services", name), client, [])
    service = _part(compose.ServiceConfig, name=_TEXT, **_SERVICE)({**content, "name": name}, place)
    if "shm_size" in content:  # ignored, and yet decoded
        _TEXT(content["shm_size"], place.at("shm_size"))
    _refuse(place)
    assert isinstance(service, compose.ServiceConfig)
    unused = ((key, _long_form(key, content[key])) for key in content if key not in _SERVICE)
    return replace(service, unused=tuple(unused))


def _long_form(key: str, value: Any) -> Any:
    """Return the value of a key that Swarm doesn't use as `docker stack config` shows it."""
    match key, value:
        case "build", str():
            return {"context": value}
        case "build", Mapping():
            return {name: _long_form(name, part) for name, part in value.items()}
        case "args" | "labels", _:
            return dict(_pairs(value))
        case "env_file" | "tmpfs", str():
            return [value]
        case "expose", _:
            return [text_of(port) for port in value]
    return value


def decode_section(
    section: str, content: Mapping[str, Any], decoder: Decoder, client: Client
) -> dict[str, Any]:
    """Return the networks, volumes, secrets or configs that a file declares.

    Raises:
        StackRefusal: a value can't be converted.
    """
    place = _Place((section,), client, [])
    found = {
        key: decoder({} if one is None else one, place.named(key)) for key, one in content.items()
    }
    _refuse(place)
    return found


def _refuse(place: _Place) -> None:
    """Report all errors at once, as docker does."""
    if not place.errors:
        return
    errors = sorted(place.errors)
    if place.client.before_28:
        head, lines = f"{len(errors)} error(s) decoding:", [f"* {text}" for text, _ in errors]
    else:
        head, lines = "decoding failed due to the following error(s):", [one[0] for one in errors]
    raise StackRefusal("\n".join((head, "", *lines)), errors[0][1])
