"""Serializes scenarios to YAML, either in locked form for bundles or in a concise form for users.

Invariants:
    I1. Both forms parse back to an equal scenario, without needing its stack files.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.files.yamltext import FloatWithText, ZeroPaddedInt, parse_plain_scalar
from simswarm.scenario.loading.default_cluster import choose_capacity
from simswarm.scenario.loading.inheritance import with_explicit_images, without_inherited_images
from simswarm.scenario.loading.missing import find_missing_settings
from simswarm.scenario.model import Cluster, Event, Scenario

MAX_INLINE_WIDTH = 90
"""Maximum length of a value that stays on one line."""
_QUOTED = frozenset("{}[],:#&*!|>'\"%@`")


def format_locked_scenario(scenario: Scenario) -> str:
    """Return the locked form of a scenario: YAML with stacks inlined and defaults filled in.

    Defaults that count as assumptions are not filled in.
    """
    scenario = without_inherited_images(scenario)
    data = scenario.model_dump(exclude_none=True)
    if not scenario.assumed and not scenario.origin.assumes:
        del data["x-assumed"]
    else:
        # An explicit count would be mistaken for the user's choice when a sweep changes the stack.
        for role in {"managers", "workers"} - scenario.cluster.model_fields_set:
            del data["cluster"][role]
    if not scenario.cluster.has_explicit_engine:
        del data["cluster"]["engine"]  # It remains an assumption, and a live run may replace it.
    for name, image in scenario.images.items():
        for field in image.defaulted_timings:
            del data["images"][name][field]
    if scenario.origin.states_model_version:
        data["x-model-version"] = scenario.x_model_version
    return format_scenario_data(data)


def format_scenario(
    scenario: Scenario, remark: str = "", overrides: Mapping[str, Any] | None = None
) -> str:
    """Return a scenario as concise YAML without defaults, with `remark` as a header comment.

    `overrides` are top-level keys to add or replace, in scenario syntax.
    """
    scenario = with_explicit_images(scenario)
    data = scenario.model_dump(exclude_none=True, exclude_defaults=True)
    if "seed" in scenario.model_fields_set:
        data["seed"] = scenario.seed  # even the default, or `simswarm run` would try other seeds
    if scenario.cluster.has_explicit_engine:
        data.setdefault("cluster", {})["engine"] = scenario.cluster.engine  # even the default
    if (
        "cluster" not in data
        and not scenario.assumed
        and (find_missing_settings(scenario) or choose_capacity(scenario.services, Cluster()))
    ):
        data["cluster"] = {}  # otherwise the loader would assume the missing settings
    if scenario.events:
        data["events"] = [_to_shorthand(event) for event in scenario.events]
    data |= overrides or {}
    return "".join(f"# {line}\n" for line in remark.splitlines()) + format_scenario_data(data)


def format_scenario_data(data: Mapping[str, Any]) -> str:
    """Convert a scenario from plain data to text."""
    lines = [
        line for key, value in data.items() for line in _format_entry(format_scalar(key), value, 0)
    ]
    return "\n".join(lines) + "\n"


def _to_shorthand(event: Event) -> dict[str, Any]:
    """Shorten an event whose action needs only one value: `crash: leader`."""
    data = event.model_dump(exclude_none=True, exclude_defaults=True)
    short = getattr(type(event.action), "short", "")
    action = data.get(event.verb)
    if isinstance(action, Mapping) and list(action) == [short]:
        data[event.verb] = action[short]
    return data


def _format_entry(key: str, value: Any, depth: int) -> list[str]:
    """Format a key and its value as indented lines of YAML."""
    indent = "  " * depth
    single_line = f"{indent}{key}: {format_flow_style(value)}"
    if isinstance(value, Mapping) and value and len(single_line) > MAX_INLINE_WIDTH:
        lines = [f"{indent}{key}:"]
        for name, child in value.items():
            lines += _format_entry(format_scalar(str(name)), child, depth + 1)
        return lines
    is_list = isinstance(value, Sequence) and not isinstance(value, str)
    if is_list and value and (key in ("events", "expect") or len(single_line) > MAX_INLINE_WIDTH):
        return [f"{indent}{key}:", *(f"{indent}- {format_flow_style(item)}" for item in value)]
    return [single_line]


def format_event_line(event: Event) -> str:
    """Format an event as one line of YAML."""
    return format_flow_style(_to_shorthand(event))


def format_flow_style(value: Any) -> str:
    """Format a value on one line, in YAML flow style."""
    match value:
        case Mapping():
            pairs = (
                f"{format_scalar(str(key))}: {format_flow_style(child)}"
                for key, child in value.items()
            )
            return "{" + ", ".join(pairs) + "}"
        case list() | tuple():
            return "[" + ", ".join(format_flow_style(child) for child in value) + "]"
        case str():
            return format_scalar(value)
        case FloatWithText() | ZeroPaddedInt():
            return value.text
    return json.dumps(value)


def format_scalar(text: str) -> str:
    """Format a string as a YAML scalar, quoting it if necessary."""
    plain = text == text.strip() and isinstance(parse_plain_scalar(text), str) and text != "<<"
    plain = plain and text.isprintable() and not text.startswith(("-", "?", "="))
    # Leave percentages unquoted: a % is only special at the beginning.
    special_characters = _QUOTED.intersection(text[:1] + text[1:].replace("%", ""))
    if plain and not special_characters:
        return text
    quoted = json.dumps(text, ensure_ascii=False)
    return "".join(char if char.isprintable() else f"\\U{ord(char):08x}" for char in quoted)
