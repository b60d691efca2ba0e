"""Finds the settings in which two scenarios differ."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from simswarm.files.yamltext import Document
from simswarm.scenario.text.settings import format_path_segment

_BOOKKEEPING = ("x-digest", "x-model-version", "x-inference-limit")
"""The keys that simswarm adds to a locked scenario, and that are not the user's settings."""


def find_different_settings(first: str, second: str) -> list[dict[str, Any]]:
    """Return the `path`, in the syntax of `--set`, and both `values` of each setting that differs.

    The arguments are locked scenarios. They aren't validated, so that runs of other versions can be
    compared. An absent value is None.

    Raises:
        ScenarioErrors: A text isn't valid YAML.
    """
    a, b = (Document(text, "scenario.lock.yaml").data for text in (first, second))
    return [setting for setting in _compare("", a, b) if setting["path"] not in _BOOKKEEPING]


def _compare(path: str, a: Any, b: Any) -> Iterator[dict[str, Any]]:
    if a == b:
        return
    parts_of_a = _split(a)
    parts_of_b = _split(b)
    # A whole new event reads best as one value, and a single new key as one long path.
    is_single_key = (a is None or b is None) and len(parts_of_a | parts_of_b) == 1
    if (parts_of_a and parts_of_b) or is_single_key:
        for key in parts_of_a | parts_of_b:
            below = path + format_path_segment(key)
            yield from _compare(below, parts_of_a.get(key), parts_of_b.get(key))
    else:
        yield {"path": path.removeprefix("."), "values": [a, b]}


def _split(value: Any) -> dict[str, Any]:
    """Return the parts of a mapping, or of a list of mappings such as `events`, by their keys."""
    if isinstance(value, dict):
        return {str(key): part for key, part in value.items()}
    if isinstance(value, list) and all(isinstance(item, dict) for item in value):
        return {str(item.get("id", index)): item for index, item in enumerate(value)}
    return {}
