"""The keys and types that each version of the Compose file format allows, from 3.0 to 3.13.

Each schema says since which 3.N it holds, and what held before. Refusals have docker's words:
`services.web.tty must be a boolean`.

Of several errors, docker's client names the one that is deepest in the file. Where a value may have
several forms, it blames the form that fits best; so the validation scores the fit like docker's
library does.

Source: docker/cli cli/compose/schema (the schemas, and schema.go for the choice of the error);
xeipuuv/gojsonschema validation.go for the order of errors and the scores.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple, Optional

from simswarm.docker.compose.client import Client
from simswarm.docker.compose.model import Path, StackRefusal
from simswarm.docker.compose.ports import parse_ports
from simswarm.docker.compose.yaml import OddMapping, text_of
from simswarm.docker.flags import BadValue
from simswarm.docker.values import duration
from simswarm.files.problems import did_you_mean

ALWAYS, NEVER = 0, 99
_CALLED = {"object": "mapping", "array": "list"}
_HINTS = {
    "cpus": "processors are limited by deploy.resources.limits.cpus",
    "name": "the stack's name is given to 'docker stack deploy'",
    "scale": "the number of tasks is deploy.replicas",
}


class Schema(NamedTuple):
    """The form of a value."""

    types: tuple[str, ...] = ()
    """JSON types; none: any."""
    keys: Mapping[str, Schema] = {}
    names: tuple[str, Schema] | None = None
    """The pattern of further keys, and the form of their values."""
    is_open: bool = True
    """True: other keys are allowed, too."""
    notes_since: int = NEVER
    """Keys that begin with `x-` are allowed since this version."""
    needs: tuple[str, ...] = ()
    """Keys that must be there."""
    items: Optional[Schema] = None  # noqa: UP045 - a name in quotes knows no `|`
    is_set: bool = False
    """True: items may not be repeated."""
    one_of: tuple[Schema, ...] = ()
    words: tuple[str, ...] = ()
    format: str = ""
    minimum: int | None = None
    since: int = ALWAYS
    before: Optional[Schema] = None  # noqa: UP045
    """The form in versions before `since`; None: the key was unknown."""

    def at(self, version: int) -> Optional[Schema]:  # noqa: UP045
        """Return what holds in version 3.N."""
        if version >= self.since:
            return self
        return None if self.before is None else self.before.at(version)


def _since(version: int, schema: Schema, before: Schema | None = None) -> Schema:
    return schema._replace(since=version, before=before)


def _mapping(keys: Mapping[str, Schema], **more: Any) -> Schema:
    """Return a mapping that allows these keys only."""
    return Schema(("object",), keys, **{"is_open": False, **more})


def _list(items: Schema, *, is_set: bool = False) -> Schema:
    return Schema(("array",), items=items, is_set=is_set)


def _either(*forms: Schema) -> Schema:
    return Schema(one_of=forms)


# ── the format ───────────────────────────────────────────────────────────────────────────────

_TEXT = Schema(("string",))
_INTEGER = Schema(("integer",))
_NUMBER = Schema(("number",))
_SWITCH = Schema(("boolean",))
_SPAN = Schema(("string",), format="duration")
_SPAN_SINCE_4 = _since(4, _SPAN, _TEXT)
_NAME, _ANY = r"^[a-zA-Z0-9._-]+\Z", r"."

_TEXTS = _list(_TEXT, is_set=True)
_TEXT_OR_TEXTS = _either(_TEXT, _TEXTS)
_COMMAND = _either(_TEXT, _list(_TEXT))
_PAIRS = _either(
    _mapping({}, names=(_ANY, Schema(("string", "number", "null")))),
    _TEXTS,
)
_OPTIONS = Schema(("object",), names=(_ANY, Schema(("string", "number"))))

_BUILD_KEYS = {
    "context": _TEXT,
    "dockerfile": _TEXT,
    "args": _PAIRS,
    "labels": _since(3, _PAIRS),
    "cache_from": _since(2, _TEXTS),
    "network": _since(4, _TEXT),
    "target": _since(4, _TEXT),
    "shm_size": _since(5, Schema(("integer", "string"))),
    "extra_hosts": _since(9, _PAIRS),
}
_BUILD = _since(
    11,
    _either(_TEXT, _mapping(_BUILD_KEYS, is_open=True)),
    _either(_TEXT, _mapping(_BUILD_KEYS)),
)
_REFERENCES = _list(
    _either(
        _TEXT,
        Schema(
            ("object",),
            {"source": _TEXT, "target": _TEXT, "uid": _TEXT, "gid": _TEXT, "mode": _NUMBER},
        ),
    )
)
_LONG_PORT = {"mode": _TEXT, "target": _INTEGER, "published": _INTEGER, "protocol": _TEXT}
_PORTS = _since(
    2,
    _list(
        _either(
            Schema(("number",), format="ports"),
            Schema(("string",), format="ports"),
            _mapping(_LONG_PORT),
        ),
        is_set=True,
    ),
    _list(Schema(("string", "number"), format="ports"), is_set=True),
)
_VOLUMES = _since(
    2,
    _list(
        _either(
            _TEXT,
            _mapping(
                {
                    "type": _TEXT,
                    "source": _TEXT,
                    "target": _TEXT,
                    "read_only": _SWITCH,
                    "consistency": _TEXT,
                    "bind": Schema(("object",), {"propagation": _TEXT}),
                    "volume": Schema(("object",), {"nocopy": _SWITCH}),
                    "tmpfs": _since(
                        6, Schema(("object",), {"size": Schema(("integer",), minimum=0)})
                    ),
                },
                needs=("type",),
            ),
        )
    ),
    _TEXTS,
)
_NETWORK_USE = _mapping(
    {
        "aliases": _TEXTS,
        "driver_opts": _since(13, _OPTIONS),
        "ipv4_address": _TEXT,
        "ipv6_address": _TEXT,
    }
)
_ULIMIT = _either(_INTEGER, _mapping({"hard": _INTEGER, "soft": _INTEGER}, needs=("soft", "hard")))
_UPDATE = _mapping(
    {
        "parallelism": _INTEGER,
        "delay": _SPAN,
        "failure_action": _TEXT,
        "monitor": _SPAN,
        "max_failure_ratio": _NUMBER,
        "order": _since(4, Schema(("string",), words=("start-first", "stop-first"))),
    }
)
_GENERIC = _list(
    _mapping({"discrete_resource_spec": _mapping({"kind": _TEXT, "value": _NUMBER})}),
)
_DEPLOY = Schema(
    ("object", "null"),
    {
        "mode": _TEXT,
        "endpoint_mode": _since(2, _TEXT),
        "replicas": _INTEGER,
        "labels": _PAIRS,
        "rollback_config": _since(7, _UPDATE),
        "update_config": _UPDATE,
        "resources": _mapping(
            {
                "limits": _mapping({"cpus": _TEXT, "memory": _TEXT, "pids": _since(9, _INTEGER)}),
                "reservations": _mapping(
                    {"cpus": _TEXT, "memory": _TEXT, "generic_resources": _since(5, _GENERIC)}
                ),
            }
        ),
        "restart_policy": _mapping(
            {"condition": _TEXT, "delay": _SPAN, "max_attempts": _INTEGER, "window": _SPAN}
        ),
        "placement": _mapping(
            {
                "constraints": _list(_TEXT),
                "preferences": _since(3, _list(_mapping({"spread": _TEXT}))),
                "max_replicas_per_node": _since(8, _INTEGER),
            }
        ),
    },
    is_open=False,
)
_HEALTHCHECK = _mapping(
    {
        "disable": _SWITCH,
        "interval": _SPAN_SINCE_4,
        "retries": _NUMBER,
        "test": _COMMAND,
        "timeout": _SPAN_SINCE_4,
        "start_period": _since(4, _SPAN),
        "start_interval": _since(12, _SPAN),
    }
)
_SERVICE = _mapping(
    {
        "deploy": _DEPLOY,
        "build": _BUILD,
        **dict.fromkeys(("cap_add", "cap_drop", "devices", "external_links"), _TEXTS),
        **dict.fromkeys(("links", "security_opt", "depends_on"), _TEXTS),
        "cgroupns_mode": _since(9, _TEXT),
        **dict.fromkeys(("cgroup_parent", "container_name", "domainname", "hostname"), _TEXT),
        **dict.fromkeys(("image", "ipc", "mac_address", "network_mode", "restart"), _TEXT),
        **dict.fromkeys(("stop_signal", "user", "userns_mode", "working_dir"), _TEXT),
        **dict.fromkeys(("command", "entrypoint"), _COMMAND),
        "configs": _since(3, _REFERENCES),
        "credential_spec": _since(
            3, _mapping({"config": _since(8, _TEXT), "file": _TEXT, "registry": _TEXT})
        ),
        **dict.fromkeys(("dns", "dns_search", "env_file", "tmpfs"), _TEXT_OR_TEXTS),
        **dict.fromkeys(("environment", "extra_hosts", "labels", "sysctls"), _PAIRS),
        "expose": _list(Schema(("string", "number")), is_set=True),
        "healthcheck": _HEALTHCHECK,
        "init": _since(7, _SWITCH),
        "isolation": _since(5, _TEXT),
        "logging": _mapping(
            {
                "driver": _TEXT,
                "options": Schema(("object",), names=(_ANY, Schema(("string", "number", "null")))),
            }
        ),
        "networks": _either(
            _TEXTS, _mapping({}, names=(_NAME, _either(_NETWORK_USE, Schema(("null",)))))
        ),
        "oom_score_adj": _since(13, _INTEGER),
        "pid": Schema(("string", "null")),
        "ports": _PORTS,
        **dict.fromkeys(("privileged", "read_only", "stdin_open", "tty"), _SWITCH),
        "secrets": _since(1, _REFERENCES),
        "shm_size": Schema(("number", "string")),
        "stop_grace_period": _SPAN,
        "ulimits": Schema(("object",), names=(r"^[a-z]+\Z", _ULIMIT)),
        "volumes": _VOLUMES,
    },
    notes_since=7,
)
_EXTERNAL = Schema(("boolean", "object"), {"name": _TEXT}, is_open=False)
_OPEN_EXTERNAL = Schema(("boolean", "object"), {"name": _TEXT})
_NETWORK = Schema(
    ("object", "null"),
    {
        "name": _since(5, _TEXT),
        "driver": _TEXT,
        "driver_opts": _OPTIONS,
        "ipam": _mapping({"driver": _TEXT, "config": _list(_mapping({"subnet": _TEXT}))}),
        "external": _EXTERNAL,
        "internal": _SWITCH,
        "attachable": _since(2, _SWITCH),
        "labels": _PAIRS,
    },
    is_open=False,
    notes_since=7,
)
_VOLUME = Schema(
    ("object", "null"),
    {
        "name": _since(4, _TEXT),
        "driver": _TEXT,
        "driver_opts": _OPTIONS,
        "external": _EXTERNAL,
        "labels": _PAIRS,
    },
    is_open=False,
    notes_since=7,
)
_FILE_KEYS = {
    "name": _since(5, _TEXT),
    "file": _TEXT,
    "external": _OPEN_EXTERNAL,
    "labels": _PAIRS,
    "template_driver": _since(8, _TEXT),
}
_CONFIG = _mapping(_FILE_KEYS, notes_since=7)
_SECRET = _mapping(
    {**_FILE_KEYS, "driver": _since(8, _TEXT), "driver_opts": _since(8, _OPTIONS)}, notes_since=7
)
_ROOT_KEYS = {
    "version": _TEXT,
    "services": _mapping({}, names=(_NAME, _SERVICE)),
    "networks": Schema(("object",), names=(_NAME, _NETWORK)),
    "volumes": _mapping({}, names=(_NAME, _VOLUME)),
    "secrets": _since(1, _mapping({}, names=(_NAME, _SECRET))),
    "configs": _since(3, _mapping({}, names=(_NAME, _CONFIG))),
}
FILE = _since(
    10,
    _mapping(_ROOT_KEYS, notes_since=4),
    _mapping(_ROOT_KEYS, notes_since=4, needs=("version",)),
)
"""A whole stack file."""


# ── validation ───────────────────────────────────────────────────────────────────────────────


class Error(NamedTuple):
    """A value that doesn't fit."""

    path: Path
    words: str
    hint: str = ""
    is_type: bool = False
    is_choice: bool = False
    """No form of several fits; the errors of the best one follow."""
    key: str = ""
    """The key that isn't allowed at this place."""

    @property
    def field(self) -> str:
        """Return the place as docker names it."""
        return ".".join(map(str, self.path)) or "(root)"

    @property
    def depth(self) -> int:
        """Return docker's measure of how specific the error is."""
        return self.field.count(".")


class _Result:
    """The errors of a value, and how well it fits: each check counts 1, each error -2."""

    def __init__(self) -> None:
        self.errors: list[Error] = []
        self.score = 0

    def refuse(self, error: Error) -> None:
        self.errors.append(error)
        self.score -= 2

    def merge(self, other: _Result) -> None:
        self.errors += other.errors
        self.score += other.score


def validate(content: Mapping[str, Any], version: str, client: Client) -> Iterator[StackRefusal]:
    """Return every refusal of a file, docker's own first.

    Raises:
        StackRefusal: the client doesn't know the version, or the content isn't JSON.
    """
    number = re.fullmatch(r"3\.([0-9]|1[0-9])", version)
    if number is None or int(number[1]) > client.newest_schema:
        hint = f"say version: '3.{min(client.newest_schema, 8)}'"
        raise StackRefusal(f"unsupported Compose file version: {version}", ("version",), hint)
    _refuse_what_is_not_json(content, ())
    errors = _check(FILE, content, (), int(number[1]), client).errors
    while errors:
        blamed = _most_specific(errors)
        path, key = errors[blamed].path, errors[blamed].key
        where = (*path, key) if key else path
        said = _said(errors, blamed)
        yield StackRefusal(f"{errors[blamed].field} {said.words}", where, said.hint, key=bool(key))
        errors = [one for one in errors if not _is_same(one, errors[blamed])]


def _refuse_what_is_not_json(value: Any, path: Path) -> None:
    if isinstance(value, float) and not math.isfinite(value):
        raise StackRefusal(f"json: unsupported value: {text_of(value)}", path)
    if isinstance(value, OddMapping):
        hint = "write keys in quotes"
        raise StackRefusal("json: unsupported type: map[interface {}]interface {}", path, hint)
    if isinstance(value, dict):
        for key, one in value.items():
            _refuse_what_is_not_json(one, (*path, key))
    elif isinstance(value, list):
        for index, one in enumerate(value):
            _refuse_what_is_not_json(one, (*path, index))


def _most_specific(errors: list[Error]) -> int:
    best = 0
    for index, error in enumerate(errors):
        if error.depth > errors[best].depth or (
            error.depth == errors[best].depth and error.is_type and not errors[best].is_type
        ):
            best = index
    return best


def _said(errors: list[Error], blamed: int) -> Error:
    """Return the error that has the words: of a choice, the next one."""
    is_choice = errors[blamed].is_choice and blamed + 1 < len(errors)
    return errors[blamed + 1] if is_choice else errors[blamed]


def _is_same(one: Error, blamed: Error) -> bool:
    """Return True if an error is within the place that was blamed, or comes from it."""
    inner, outer = one.path, blamed.path
    if one.is_choice and len(inner) < len(outer):
        inner, outer = outer, inner
    return inner[: len(outer)] == outer and (one.key == blamed.key or not one.key)


def _type(value: Any) -> str:
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "boolean"
    if isinstance(value, int | float):
        return "integer" if value == int(value) else "number"
    return "string" if isinstance(value, str) else "array" if isinstance(value, list) else "object"


def _check(schema: Schema, value: Any, path: Path, version: int, client: Client) -> _Result:
    found, kind = _Result(), _type(value)
    now = schema.at(version) or schema
    if now.types and kind not in now.types and not (kind == "integer" and "number" in now.types):
        found.refuse(Error(path, _type_words(now.types), _type_hint(now, value), is_type=True))
        return found
    found.score += 3
    if now.one_of:
        _choose(found, now.one_of, value, path, version, client)
    if isinstance(value, list):
        _check_list(found, now, value, path, version, client)
    elif isinstance(value, dict):
        _check_mapping(found, now, value, path, version, client)
    elif kind in ("string", "integer", "number"):
        found.score += 1
        _check_scalar(found, now, value, path, client)
    return found


def _type_words(types: tuple[str, ...]) -> str:
    *others, last = (_CALLED.get(one, one) for one in types)
    return f"must be a {', '.join(others)} or {last}" if others else f"must be a {last}"


def _type_hint(schema: Schema, value: Any) -> str:
    if schema.format == "duration" and isinstance(value, int | float):
        return f"write it with a unit: {text_of(value)}s"
    if isinstance(value, int | float) and "string" in schema.types:
        return f"write it in quotes: '{text_of(value)}'"
    if "boolean" in schema.types and isinstance(value, str):
        return "write true or false, without quotes"
    is_number = isinstance(value, str) and re.fullmatch(r"-?[0-9]+(\.[0-9]+)?", value)
    return f"write it without quotes: {value}" if is_number else ""


def _choose(
    found: _Result,
    forms: tuple[Schema, ...],
    value: Any,
    path: Path,
    version: int,
    client: Client,
) -> None:
    tried = [_check(form, value, path, version, client) for form in forms]
    fitting = sum(not one.errors for one in tried)
    if fitting != 1:
        words = "Must validate one and only one schema (oneOf)"
        found.refuse(Error(path, words, is_choice=True))
    if not fitting:
        found.merge(max(tried, key=lambda one: one.score))


def _check_list(
    found: _Result, schema: Schema, value: list[Any], path: Path, version: int, client: Client
) -> None:
    found.score += 1
    if schema.items is not None:
        for index, one in enumerate(value):
            found.merge(_check(schema.items, one, (*path, index), version, client))
    if schema.is_set:
        seen: dict[str, int] = {}
        for index, one in enumerate(value):
            text = json.dumps(one, sort_keys=True, default=str)
            if text in seen:
                words = f"array items[{seen[text]},{index}] must be unique"
                found.refuse(Error(path, words, f"{text} is here twice"))
            seen[text] = index


def _check_mapping(
    found: _Result,
    schema: Schema,
    value: dict[str, Any],
    path: Path,
    version: int,
    client: Client,
) -> None:
    found.score += 1
    for key in schema.needs:
        if key in value:
            found.score += 1
        else:
            found.refuse(Error(path, f"{key} is required"))
    known = {key: one for key, one in schema.keys.items() if one.at(version) is not None}
    for key, one in value.items():
        if schema.names is not None and re.search(schema.names[0], key):
            found.merge(_check(schema.names[1], one, (*path, key), version, client))
            found.score += 1
        elif key.startswith("x-") and version >= schema.notes_since:
            found.score += 1
        elif key not in known and not schema.is_open:
            words = f"Additional property {key} is not allowed"
            found.refuse(Error(path, words, _key_hint(schema, key, known), key=key))
    for key, form in known.items():
        if key in value:
            found.merge(_check(form, value[key], (*path, key), version, client))


def _key_hint(schema: Schema, key: str, known: Mapping[str, Schema]) -> str:
    if key in schema.keys:
        return f"it needs version '3.{schema.keys[key].since}' or later"
    if key.startswith("x-") and schema.notes_since != NEVER:
        return f"it needs version '3.{schema.notes_since}' or later"
    return _HINTS.get(key, "") or did_you_mean(key, known)


def _check_scalar(found: _Result, schema: Schema, value: Any, path: Path, client: Client) -> None:
    if schema.words and value not in schema.words:
        known = ", ".join(f'"{one}"' for one in schema.words)
        field = Error(path, "").field
        found.refuse(Error(path, f"{field} must be one of the following: {known}"))
    if schema.minimum is not None and value < schema.minimum:
        found.refuse(Error(path, f"Must be greater than or equal to {schema.minimum}"))
    if schema.format and not _has_format(schema.format, value, client):
        hint = "such as 1m30s or 500ms" if schema.format == "duration" else "such as 8080:80"
        found.refuse(Error(path, f"Does not match format '{schema.format}'", hint))


def _has_format(name: str, value: Any, client: Client) -> bool:
    try:
        if name == "duration":
            duration(value)
        elif not client.before_28:
            # a fraction is rounded here, and refused when the file is decoded
            parse_ports(f"{value:.0f}" if isinstance(value, float) else str(value))
    except BadValue:
        return False
    return True
