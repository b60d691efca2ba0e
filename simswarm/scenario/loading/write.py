"""Scenarios as text: locked for bundles, or short as a person would write them.

Invariants:
    I1. Both texts read back as an equal scenario, without its stack files.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.files.yamltext import Padded, Real, plain_scalar
from simswarm.scenario.loading.default_cluster import choose_capacity
from simswarm.scenario.loading.missing import missing_settings
from simswarm.scenario.model import Cluster, Event, Scenario

NARROW = 90
"""Maximum length of a value that stays on one line."""
_QUOTED = frozenset("{}[],:#&*!|>'\"%@`")


def lock(scenario: Scenario) -> str:
    """Return a locked scenario: its text with stacks inlined, and every default but guesses."""
    data = scenario.model_dump(exclude_none=True)
    if not scenario.assumed and not scenario.origin.assumes:
        del data["x-assumed"]
    else:
        # A written count would pass for the user's choice when a sweep changes the stack.
        for role in {"managers", "workers"} - scenario.cluster.model_fields_set:
            del data["cluster"][role]
    for name, image in scenario.images.items():
        for field in image.guessed_times:
            del data["images"][name][field]
    return as_file(data)


def written(scenario: Scenario, remark: str = "") -> str:
    """Return the file's text, with a comment at the top."""
    data = scenario.model_dump(exclude_none=True, exclude_defaults=True)
    if (
        "cluster" not in data
        and not scenario.assumed
        and (missing_settings(scenario) or choose_capacity(scenario.services, Cluster()))
    ):
        data["cluster"] = {}  # else they would be made up
    if scenario.events:
        data["events"] = [_shortened(event) for event in scenario.events]
    return "".join(f"# {line}\n" for line in remark.splitlines()) + as_file(data)


def as_file(data: Mapping[str, Any]) -> str:
    """Convert a scenario from plain data to text."""
    lines = [line for key, value in data.items() for line in _entry(scalar(key), value, 0)]
    return "\n".join(lines) + "\n"


def _shortened(event: Event) -> dict[str, Any]:
    """Shorten an event whose action needs only one value: `crash: leader`."""
    data = event.model_dump(exclude_none=True, exclude_defaults=True)
    short = getattr(type(event.action), "short", "")
    action = data.get(event.verb)
    if isinstance(action, Mapping) and list(action) == [short]:
        data[event.verb] = action[short]
    return data


def _entry(key: str, value: Any, depth: int) -> list[str]:
    """Write a key with its value."""
    indent = "  " * depth
    whole = f"{indent}{key}: {flow(value)}"
    if isinstance(value, Mapping) and value and len(whole) > NARROW:
        lines = [f"{indent}{key}:"]
        for name, one in value.items():
            lines += _entry(scalar(str(name)), one, depth + 1)
        return lines
    is_list = isinstance(value, Sequence) and not isinstance(value, str)
    if is_list and value and (key in ("events", "expect") or len(whole) > NARROW):
        return [f"{indent}{key}:", *(f"{indent}- {flow(item)}" for item in value)]
    return [whole]


def in_words(event: Event) -> str:
    """Return one event as it is written in the file."""
    return flow(_shortened(event))


def flow(value: Any) -> str:
    """Write a value on one line."""
    match value:
        case Mapping():
            pairs = (f"{scalar(str(key))}: {flow(one)}" for key, one in value.items())
            return "{" + ", ".join(pairs) + "}"
        case list() | tuple():
            return "[" + ", ".join(flow(one) for one in value) + "]"
        case str():
            return scalar(value)
        case Real() | Padded():
            return value.text
    return json.dumps(value)


def scalar(text: str) -> str:
    """Write a text, quoted if YAML would read something else."""
    plain = text == text.strip() and isinstance(plain_scalar(text), str) and text != "<<"
    plain = plain and text.isprintable() and not text.startswith(("-", "?", "="))
    # a share is written as people write it; a % is only special at the beginning
    odd = _QUOTED.intersection(text[:1] + text[1:].replace("%", ""))
    if plain and not odd:
        return text
    quoted = json.dumps(text, ensure_ascii=False)
    return "".join(char if char.isprintable() else f"\\U{ord(char):08x}" for char in quoted)
