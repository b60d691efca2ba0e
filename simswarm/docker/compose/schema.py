"""Validates stack files against the Compose file schemas, versions 3.0 to 3.13.

Each `Schema` records the version 3.N that introduced it, and the schema that applied before. Errors
use Docker's messages, such as `services.web.tty must be a boolean`.

If there are several errors, the Docker CLI reports the most deeply nested one. For a value with
alternative forms (`oneOf`), it reports the errors of the closest match, so this module scores
matches in the same way as Docker's validation library.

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
from simswarm.docker.compose.yaml import NonStringKeyMapping, format_go_value
from simswarm.docker.flags import BadValue
from simswarm.docker.values import parse_duration
from simswarm.files.problems import did_you_mean

ALWAYS = 0
NEVER = 99
_TYPE_NAMES = {"object": "mapping", "array": "list"}
_HINTS = {
    "cpus": "limit CPUs with deploy.resources.limits.cpus",
    "name": "pass the stack's name to 'docker stack deploy' instead",
    "scale": "set the number of tasks with deploy.replicas",
}


class Schema(NamedTuple):
    """The schema of a value in a stack file: a small subset of JSON Schema."""

    types: tuple[str, ...] = ()
    """The allowed JSON types. If empty, any type is allowed."""
    keys: Mapping[str, Schema] = {}
    names: tuple[str, Schema] | None = None
    """A pattern for user-defined keys, and the schema of their values."""
    is_open: bool = True
    """True if keys that are not listed are allowed."""
    extensions_since: int = NEVER
    """The first version that allows extension keys (`x-…`)."""
    required: tuple[str, ...] = ()
    """The required keys."""
    items: Optional[Schema] = None  # noqa: UP045 - a forward reference doesn't support `|`
    has_unique_items: bool = False
    """True if the items of a list must be unique."""
    one_of: tuple[Schema, ...] = ()
    enum: tuple[str, ...] = ()
    format: str = ""
    minimum: int | None = None
    since: int = ALWAYS
    before: Optional[Schema] = None  # noqa: UP045
    """The schema in versions before `since`, or None if the key did not exist."""

    def for_version(self, version: int) -> Optional[Schema]:  # noqa: UP045
        """Return the schema in version 3.`version`, or None if the key does not exist there."""
        if version >= self.since:
            return self
        return None if self.before is None else self.before.for_version(version)


def _with_minimum_version(version: int, schema: Schema, before: Schema | None = None) -> Schema:
    return schema._replace(since=version, before=before)


def _make_mapping_schema(keys: Mapping[str, Schema], **more: Any) -> Schema:
    """Return the schema of a mapping that, by default, allows only the given keys."""
    return Schema(("object",), keys, **{"is_open": False, **more})


def _make_list_schema(items: Schema, *, has_unique_items: bool = False) -> Schema:
    return Schema(("array",), items=items, has_unique_items=has_unique_items)


def _make_one_of_schema(*forms: Schema) -> Schema:
    return Schema(one_of=forms)


# ── the format ───────────────────────────────────────────────────────────────────────────────

_STRING = Schema(("string",))
_INTEGER = Schema(("integer",))
_NUMBER = Schema(("number",))
_BOOL = Schema(("boolean",))
_DURATION = Schema(("string",), format="duration")
_DURATION_SINCE_4 = _with_minimum_version(4, _DURATION, _STRING)
_NAME = r"^[a-zA-Z0-9._-]+\Z"
_ANY = r"."

_STRINGS = _make_list_schema(_STRING, has_unique_items=True)
_STRING_OR_LIST = _make_one_of_schema(_STRING, _STRINGS)
_COMMAND = _make_one_of_schema(_STRING, _make_list_schema(_STRING))
_PAIRS = _make_one_of_schema(
    _make_mapping_schema({}, names=(_ANY, Schema(("string", "number", "null")))),
    _STRINGS,
)
_OPTIONS = Schema(("object",), names=(_ANY, Schema(("string", "number"))))

_BUILD_KEYS = {
    "context": _STRING,
    "dockerfile": _STRING,
    "args": _PAIRS,
    "labels": _with_minimum_version(3, _PAIRS),
    "cache_from": _with_minimum_version(2, _STRINGS),
    "network": _with_minimum_version(4, _STRING),
    "target": _with_minimum_version(4, _STRING),
    "shm_size": _with_minimum_version(5, Schema(("integer", "string"))),
    "extra_hosts": _with_minimum_version(9, _PAIRS),
}
_BUILD = _with_minimum_version(
    11,
    _make_one_of_schema(_STRING, _make_mapping_schema(_BUILD_KEYS, is_open=True)),
    _make_one_of_schema(_STRING, _make_mapping_schema(_BUILD_KEYS)),
)
_REFERENCES = _make_list_schema(
    _make_one_of_schema(
        _STRING,
        Schema(
            ("object",),
            {"source": _STRING, "target": _STRING, "uid": _STRING, "gid": _STRING, "mode": _NUMBER},
        ),
    )
)
_LONG_PORT = {"mode": _STRING, "target": _INTEGER, "published": _INTEGER, "protocol": _STRING}
_PORTS = _with_minimum_version(
    2,
    _make_list_schema(
        _make_one_of_schema(
            Schema(("number",), format="ports"),
            Schema(("string",), format="ports"),
            _make_mapping_schema(_LONG_PORT),
        ),
        has_unique_items=True,
    ),
    _make_list_schema(Schema(("string", "number"), format="ports"), has_unique_items=True),
)
_VOLUMES = _with_minimum_version(
    2,
    _make_list_schema(
        _make_one_of_schema(
            _STRING,
            _make_mapping_schema(
                {
                    "type": _STRING,
                    "source": _STRING,
                    "target": _STRING,
                    "read_only": _BOOL,
                    "consistency": _STRING,
                    "bind": Schema(("object",), {"propagation": _STRING}),
                    "volume": Schema(("object",), {"nocopy": _BOOL}),
                    "tmpfs": _with_minimum_version(
                        6, Schema(("object",), {"size": Schema(("integer",), minimum=0)})
                    ),
                },
                required=("type",),
            ),
        )
    ),
    _STRINGS,
)
_NETWORK_USE = _make_mapping_schema(
    {
        "aliases": _STRINGS,
        "driver_opts": _with_minimum_version(13, _OPTIONS),
        "ipv4_address": _STRING,
        "ipv6_address": _STRING,
    }
)
_ULIMIT = _make_one_of_schema(
    _INTEGER, _make_mapping_schema({"hard": _INTEGER, "soft": _INTEGER}, required=("soft", "hard"))
)
_UPDATE = _make_mapping_schema(
    {
        "parallelism": _INTEGER,
        "delay": _DURATION,
        "failure_action": _STRING,
        "monitor": _DURATION,
        "max_failure_ratio": _NUMBER,
        "order": _with_minimum_version(4, Schema(("string",), enum=("start-first", "stop-first"))),
    }
)
_GENERIC = _make_list_schema(
    _make_mapping_schema(
        {"discrete_resource_spec": _make_mapping_schema({"kind": _STRING, "value": _NUMBER})}
    ),
)
_DEPLOY = Schema(
    ("object", "null"),
    {
        "mode": _STRING,
        "endpoint_mode": _with_minimum_version(2, _STRING),
        "replicas": _INTEGER,
        "labels": _PAIRS,
        "rollback_config": _with_minimum_version(7, _UPDATE),
        "update_config": _UPDATE,
        "resources": _make_mapping_schema(
            {
                "limits": _make_mapping_schema(
                    {"cpus": _STRING, "memory": _STRING, "pids": _with_minimum_version(9, _INTEGER)}
                ),
                "reservations": _make_mapping_schema(
                    {
                        "cpus": _STRING,
                        "memory": _STRING,
                        "generic_resources": _with_minimum_version(5, _GENERIC),
                    }
                ),
            }
        ),
        "restart_policy": _make_mapping_schema(
            {
                "condition": _STRING,
                "delay": _DURATION,
                "max_attempts": _INTEGER,
                "window": _DURATION,
            }
        ),
        "placement": _make_mapping_schema(
            {
                "constraints": _make_list_schema(_STRING),
                "preferences": _with_minimum_version(
                    3, _make_list_schema(_make_mapping_schema({"spread": _STRING}))
                ),
                "max_replicas_per_node": _with_minimum_version(8, _INTEGER),
            }
        ),
    },
    is_open=False,
)
_HEALTHCHECK = _make_mapping_schema(
    {
        "disable": _BOOL,
        "interval": _DURATION_SINCE_4,
        "retries": _NUMBER,
        "test": _COMMAND,
        "timeout": _DURATION_SINCE_4,
        "start_period": _with_minimum_version(4, _DURATION),
        "start_interval": _with_minimum_version(12, _DURATION),
    }
)
_SERVICE = _make_mapping_schema(
    {
        "deploy": _DEPLOY,
        "build": _BUILD,
        **dict.fromkeys(("cap_add", "cap_drop", "devices", "external_links"), _STRINGS),
        **dict.fromkeys(("links", "security_opt", "depends_on"), _STRINGS),
        "cgroupns_mode": _with_minimum_version(9, _STRING),
        **dict.fromkeys(("cgroup_parent", "container_name", "domainname", "hostname"), _STRING),
        **dict.fromkeys(("image", "ipc", "mac_address", "network_mode", "restart"), _STRING),
        **dict.fromkeys(("stop_signal", "user", "userns_mode", "working_dir"), _STRING),
        **dict.fromkeys(("command", "entrypoint"), _COMMAND),
        "configs": _with_minimum_version(3, _REFERENCES),
        "credential_spec": _with_minimum_version(
            3,
            _make_mapping_schema(
                {"config": _with_minimum_version(8, _STRING), "file": _STRING, "registry": _STRING}
            ),
        ),
        **dict.fromkeys(("dns", "dns_search", "env_file", "tmpfs"), _STRING_OR_LIST),
        **dict.fromkeys(("environment", "extra_hosts", "labels", "sysctls"), _PAIRS),
        "expose": _make_list_schema(Schema(("string", "number")), has_unique_items=True),
        "healthcheck": _HEALTHCHECK,
        "init": _with_minimum_version(7, _BOOL),
        "isolation": _with_minimum_version(5, _STRING),
        "logging": _make_mapping_schema(
            {
                "driver": _STRING,
                "options": Schema(("object",), names=(_ANY, Schema(("string", "number", "null")))),
            }
        ),
        "networks": _make_one_of_schema(
            _STRINGS,
            _make_mapping_schema(
                {}, names=(_NAME, _make_one_of_schema(_NETWORK_USE, Schema(("null",))))
            ),
        ),
        "oom_score_adj": _with_minimum_version(13, _INTEGER),
        "pid": Schema(("string", "null")),
        "ports": _PORTS,
        **dict.fromkeys(("privileged", "read_only", "stdin_open", "tty"), _BOOL),
        "secrets": _with_minimum_version(1, _REFERENCES),
        "shm_size": Schema(("number", "string")),
        "stop_grace_period": _DURATION,
        "ulimits": Schema(("object",), names=(r"^[a-z]+\Z", _ULIMIT)),
        "volumes": _VOLUMES,
    },
    extensions_since=7,
)
_EXTERNAL = Schema(("boolean", "object"), {"name": _STRING}, is_open=False)
_OPEN_EXTERNAL = Schema(("boolean", "object"), {"name": _STRING})
_NETWORK = Schema(
    ("object", "null"),
    {
        "name": _with_minimum_version(5, _STRING),
        "driver": _STRING,
        "driver_opts": _OPTIONS,
        "ipam": _make_mapping_schema(
            {
                "driver": _STRING,
                "config": _make_list_schema(_make_mapping_schema({"subnet": _STRING})),
            }
        ),
        "external": _EXTERNAL,
        "internal": _BOOL,
        "attachable": _with_minimum_version(2, _BOOL),
        "labels": _PAIRS,
    },
    is_open=False,
    extensions_since=7,
)
_VOLUME = Schema(
    ("object", "null"),
    {
        "name": _with_minimum_version(4, _STRING),
        "driver": _STRING,
        "driver_opts": _OPTIONS,
        "external": _EXTERNAL,
        "labels": _PAIRS,
    },
    is_open=False,
    extensions_since=7,
)
_FILE_KEYS = {
    "name": _with_minimum_version(5, _STRING),
    "file": _STRING,
    "external": _OPEN_EXTERNAL,
    "labels": _PAIRS,
    "template_driver": _with_minimum_version(8, _STRING),
}
_CONFIG = _make_mapping_schema(_FILE_KEYS, extensions_since=7)
_SECRET = _make_mapping_schema(
    {
        **_FILE_KEYS,
        "driver": _with_minimum_version(8, _STRING),
        "driver_opts": _with_minimum_version(8, _OPTIONS),
    },
    extensions_since=7,
)
_ROOT_KEYS = {
    "version": _STRING,
    "services": _make_mapping_schema({}, names=(_NAME, _SERVICE)),
    "networks": Schema(("object",), names=(_NAME, _NETWORK)),
    "volumes": _make_mapping_schema({}, names=(_NAME, _VOLUME)),
    "secrets": _with_minimum_version(1, _make_mapping_schema({}, names=(_NAME, _SECRET))),
    "configs": _with_minimum_version(3, _make_mapping_schema({}, names=(_NAME, _CONFIG))),
}
FILE = _with_minimum_version(
    10,
    _make_mapping_schema(_ROOT_KEYS, extensions_since=4),
    _make_mapping_schema(_ROOT_KEYS, extensions_since=4, required=("version",)),
)
"""The schema of an entire stack file."""


# ── validation ───────────────────────────────────────────────────────────────────────────────


class SchemaViolation(NamedTuple):
    """A schema violation in a stack file."""

    path: Path
    message: str
    hint: str = ""
    is_type: bool = False
    is_choice: bool = False
    """True for a failed `oneOf`; the errors of the closest alternative follow this error."""
    key: str = ""
    """The key that is not allowed at `path`, if that is the error."""

    @property
    def field(self) -> str:
        """The path as Docker's messages print it, such as `services.web.tty`."""
        return ".".join(map(str, self.path)) or "(root)"

    @property
    def depth(self) -> int:
        """The nesting depth of the path, which Docker uses to rank errors."""
        return self.field.count(".")


class _ValidationResult:
    """The schema violations of a value, and a score for how closely it matches the schema.

    The score increases by 1 for each check, and decreases by 2 for each violation.
    """

    def __init__(self) -> None:
        self.errors: list[SchemaViolation] = []
        self.score = 0

    def add_error(self, error: SchemaViolation) -> None:
        self.errors.append(error)
        self.score -= 2

    def merge(self, other: _ValidationResult) -> None:
        self.errors += other.errors
        self.score += other.score


def validate(content: Mapping[str, Any], version: str, client: Client) -> Iterator[StackRefusal]:
    """Yield a refusal for each schema violation, beginning with the one that Docker reports.

    Raises:
        StackRefusal: The client does not support the version, or the content is not valid JSON.
    """
    number = re.fullmatch(r"3\.([0-9]|1[0-9])", version)
    if number is None or int(number[1]) > client.newest_schema:
        hint = f"use version: '3.{min(client.newest_schema, 8)}'"
        raise StackRefusal(f"unsupported Compose file version: {version}", ("version",), hint)
    _check_json_compatible(content, ())
    errors = _Validator(int(number[1]), client).validate(FILE, content, ()).errors
    while errors:
        blamed = _find_most_specific_error(errors)
        path = errors[blamed].path
        key = errors[blamed].key
        where = (*path, key) if key else path
        reported = _find_reported_error(errors, blamed)
        yield StackRefusal(
            f"{errors[blamed].field} {reported.message}", where, reported.hint, key=bool(key)
        )
        errors = [error for error in errors if not _is_error_covered_by(error, errors[blamed])]


def _check_json_compatible(value: Any, path: Path) -> None:
    if isinstance(value, float) and not math.isfinite(value):
        raise StackRefusal(f"json: unsupported value: {format_go_value(value)}", path)
    if isinstance(value, NonStringKeyMapping):
        hint = "put mapping keys in quotes"
        raise StackRefusal("json: unsupported type: map[interface {}]interface {}", path, hint)
    if isinstance(value, dict):
        for key, item in value.items():
            _check_json_compatible(item, (*path, key))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            _check_json_compatible(item, (*path, index))


def _find_most_specific_error(errors: list[SchemaViolation]) -> int:
    return max(range(len(errors)), key=lambda index: (errors[index].depth, errors[index].is_type))


def _find_reported_error(errors: list[SchemaViolation], primary_index: int) -> SchemaViolation:
    """Return the schema violation to report, which is normally `errors[primary_index]`.

    If that is a failed `oneOf`, the next violation is more specific and is returned instead.
    """
    is_choice = errors[primary_index].is_choice and primary_index + 1 < len(errors)
    return errors[primary_index + 1] if is_choice else errors[primary_index]


def _is_error_covered_by(error: SchemaViolation, primary_error: SchemaViolation) -> bool:
    """Return True if `error` is nested in the path of `primary_error`, or is caused by it."""
    inner = error.path
    outer = primary_error.path
    if error.is_choice and len(inner) < len(outer):
        inner, outer = outer, inner
    return inner[: len(outer)] == outer and (error.key == primary_error.key or not error.key)


def _get_json_type(value: Any) -> str:
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "boolean"
    if isinstance(value, int | float):
        return "integer" if value == int(value) else "number"
    if isinstance(value, str):
        return "string"
    return "array" if isinstance(value, list) else "object"


class _Validator(NamedTuple):
    """Validates values for a client, against the schemas of version 3.`version`."""

    version: int
    client: Client

    def validate(self, schema: Schema, value: Any, path: Path) -> _ValidationResult:
        result = _ValidationResult()
        kind = _get_json_type(value)
        effective = schema.for_version(self.version) or schema
        if (
            effective.types
            and kind not in effective.types
            and not (kind == "integer" and "number" in effective.types)
        ):
            result.add_error(
                SchemaViolation(
                    path,
                    _format_type_error(effective.types),
                    _suggest_type_fix(effective, value, path),
                    is_type=True,
                )
            )
            return result
        result.score += 3
        if effective.one_of:
            self._check_one_of_schema(result, effective.one_of, value, path)
        if isinstance(value, list):
            self._check_list(result, effective, value, path)
        elif isinstance(value, dict):
            self._check_mapping(result, effective, value, path)
        elif kind in ("string", "integer", "number"):
            result.score += 1
            self._check_scalar(result, effective, value, path)
        return result

    def _check_one_of_schema(
        self, result: _ValidationResult, forms: tuple[Schema, ...], value: Any, path: Path
    ) -> None:
        attempts = [self.validate(form, value, path) for form in forms]
        match_count = sum(not attempt.errors for attempt in attempts)
        if match_count != 1:
            message = "Must validate one and only one schema (oneOf)"
            result.add_error(SchemaViolation(path, message, is_choice=True))
        if not match_count:
            result.merge(max(attempts, key=lambda attempt: attempt.score))

    def _check_list(
        self, result: _ValidationResult, schema: Schema, value: list[Any], path: Path
    ) -> None:
        result.score += 1
        if schema.items is not None:
            for index, item in enumerate(value):
                result.merge(self.validate(schema.items, item, (*path, index)))
        if schema.has_unique_items:
            index_by_json: dict[str, int] = {}
            for index, item in enumerate(value):
                text = json.dumps(item, sort_keys=True, default=str)
                if text in index_by_json:
                    message = f"array items[{index_by_json[text]},{index}] must be unique"
                    result.add_error(SchemaViolation(path, message, f"{text} is listed twice"))
                index_by_json[text] = index

    def _check_mapping(
        self, result: _ValidationResult, schema: Schema, value: dict[str, Any], path: Path
    ) -> None:
        result.score += 1
        for key in schema.required:
            if key in value:
                result.score += 1
            else:
                result.add_error(SchemaViolation(path, f"{key} is required"))
        known = {
            key: form
            for key, form in schema.keys.items()
            if form.for_version(self.version) is not None
        }
        for key, item in value.items():
            if schema.names is not None and re.search(schema.names[0], key):
                result.merge(self.validate(schema.names[1], item, (*path, key)))
                result.score += 1
            elif key.startswith("x-") and self.version >= schema.extensions_since:
                result.score += 1
            elif key not in known and not schema.is_open:
                message = f"Additional property {key} is not allowed"
                result.add_error(
                    SchemaViolation(path, message, _suggest_key_fix(schema, key, known), key=key)
                )
        for key, form in known.items():
            if key in value:
                result.merge(self.validate(form, value[key], (*path, key)))

    def _check_scalar(
        self, result: _ValidationResult, schema: Schema, value: Any, path: Path
    ) -> None:
        if schema.enum and value not in schema.enum:
            known = ", ".join(f'"{word}"' for word in schema.enum)
            field = SchemaViolation(path, "").field
            result.add_error(
                SchemaViolation(path, f"{field} must be one of the following: {known}")
            )
        if schema.minimum is not None and value < schema.minimum:
            result.add_error(
                SchemaViolation(path, f"Must be greater than or equal to {schema.minimum}")
            )
        if schema.format and not _matches_string_format(schema.format, value, self.client):
            example = "1m30s or 500ms" if schema.format == "duration" else "8080:80"
            hint = f"expected a value such as {example}"
            result.add_error(
                SchemaViolation(path, f"Does not match format '{schema.format}'", hint)
            )


def _format_type_error(types: tuple[str, ...]) -> str:
    *others, last = (_TYPE_NAMES.get(name, name) for name in types)
    return f"must be a {', '.join(others)} or {last}" if others else f"must be a {last}"


def _suggest_type_fix(schema: Schema, value: Any, path: Path) -> str:
    if schema.format == "duration" and isinstance(value, int | float):
        return f"add a unit to the duration: {format_go_value(value)}s"
    if path[-1:] == ("memory",) and isinstance(value, int) and value < 2**20:
        # In quotes, the number would be a size of less than 1 MiB, which Swarm refuses.
        return f"add a unit to the size, as in {value}M"
    if isinstance(value, int | float) and "string" in schema.types:
        return f"put the value in quotes: '{format_go_value(value)}'"
    if "boolean" in schema.types and isinstance(value, str):
        return "write true or false, without quotes"
    is_number = isinstance(value, str) and re.fullmatch(r"-?[0-9]+(\.[0-9]+)?", value)
    return f"write the number without quotes: {value}" if is_number else ""


def _suggest_key_fix(schema: Schema, key: str, known: Mapping[str, Schema]) -> str:
    if key in schema.keys:
        return f"this key requires version '3.{schema.keys[key].since}' or later"
    if key.startswith("x-") and schema.extensions_since != NEVER:
        return f"this key requires version '3.{schema.extensions_since}' or later"
    if schema.extensions_since != NEVER and key.startswith(("x_", "X_", "X-")):
        return f"did you mean 'x-{key[2:]}'?"
    return _HINTS.get(key, "") or did_you_mean(key, known)


def _matches_string_format(name: str, value: Any, client: Client) -> bool:
    try:
        if name == "duration":
            parse_duration(value)
        elif not client.before_28:
            # a fraction is rounded here, and refused when the file is decoded
            parse_ports(f"{value:.0f}" if isinstance(value, float) else str(value))
    except BadValue:
        return False
    return True
