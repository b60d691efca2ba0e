"""Formats a stack as `docker stack config` does: merged, in long syntax, without empty values.

Source: docker/cli cli/compose/types (order of keys); recorded from the client 28.2.2.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Mapping
from typing import Any

import yaml
from msgspec.structs import fields

from simswarm.docker.compose.model import Config, GenericResource, ServiceConfig, Ulimit
from simswarm.docker.units import format_go_duration, natural_sort_key
from simswarm.swarm.base.values import Value

_SECTIONS = ("networks", "volumes", "secrets", "configs")
_HIDDEN = ("data", "unreadable", "written_file", "relative_source", "unused", "oom_score_adj")
_DURATIONS = (
    "delay", "interval", "monitor", "start_interval", "start_period", "stop_grace_period",
    "timeout", "window",
)  # fmt: skip
_BUILD = (
    "context",
    "dockerfile",
    "args",
    "labels",
    "cache_from",
    "extra_hosts",
    "network",
    "target",
)
_SORTED_AS = {"cgroupns_mode": "cgroup", "environment": "env", "hostname": "h"}
"""Sort keys for the service keys that Docker does not print in alphabetical order."""
_LOOKS_TYPED = re.compile(r"[yYnN]|[-+]?(0o[0-7]+|(\.[0-9]+|[0-9]+\.?[0-9]*)([eE][-+]?[0-9]+)?)")
"""Matches go-yaml's booleans and numbers, some of which PyYAML treats as strings."""


def format_stack_config(config: Config) -> str:
    """Return a stack as YAML."""
    services = {service.name: _service_to_dict(service) for service in config.services}
    data = {
        "version": config.version,
        "services": {name: services[name] for name in sorted(services, key=natural_sort_key)},
        **{key: _to_plain_data(getattr(config, key)) for key in _SECTIONS if getattr(config, key)},
        **_to_plain_data(dict(config.extensions)),
    }
    text: str = yaml.dump(
        data, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=sys.maxsize
    )
    return text.removesuffix("\n")


def _service_to_dict(service: ServiceConfig) -> dict[str, Any]:
    data = _to_plain_data(service) | {
        key: _to_plain_data(value) for key, value in service.unused if value
    }
    del data["name"]
    if "build" in data:
        data["build"] = {key: data["build"][key] for key in _BUILD if data["build"].get(key)}
    return {key: data[key] for key in sorted(data, key=lambda key: _SORTED_AS.get(key, key))}


def _to_plain_data(value: Any) -> Any:
    match value:
        case Ulimit(single=limit) if limit:
            return limit
        case GenericResource(kind=kind, value=count):
            return {"discrete_resource_spec": {"kind": kind, "value": count}}
        case Value():
            return dict(
                _convert_field(field.name, getattr(value, field.name))
                for field in fields(value)
                if getattr(value, field.name) not in (field.default, ())
                and field.name not in _HIDDEN
            )
        case Mapping():
            return {key: _to_plain_data(value[key]) for key in sorted(value, key=natural_sort_key)}
        case [tuple(), *_]:
            return _to_plain_data(dict(value))
        case [*items]:
            return [_to_plain_data(item) for item in items]
        case float():
            return int(value) if value.is_integer() else float(value)
    return value


def _convert_field(name: str, value: Any) -> tuple[str, Any]:
    match name:
        case "memory":
            return name, str(value)
        case "preferences":
            return name, [{"spread": label} for label in value]
        case "subnets":
            return "config", [{"subnet": subnet} for subnet in value]
    return name, format_go_duration(value) if name in _DURATIONS else _to_plain_data(value)


class _Dumper(yaml.SafeDumper):
    """A YAML dumper that indents lists and quotes strings as go-yaml does."""

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:
        super().increase_indent(flow, False)

    def represent_data(self, data: Any) -> Any:
        node = super().represent_data(data)
        if isinstance(data, str):
            is_text = self.resolve(yaml.ScalarNode, data, (True, False)) == node.tag
            if "\n" in data:
                node.style = "|"
            elif not is_text or _LOOKS_TYPED.fullmatch(data):
                node.style = '"'
        return node
