"""Finds the places where a scenario declares memory usage."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.files.yamltext import Path
from simswarm.scenario.model import Scenario, actions


def find_image_memory_settings(scenario: Scenario) -> Iterator[Path]:
    """Yield the path of each `memory` key under `images`, and in `image` and `push` events."""
    for name, image in scenario.images.items():
        if image.memory is not None:
            yield "images", name, "memory"
    for index, event in enumerate(scenario.events):
        if isinstance(event.action, actions.ChangeImages | actions.Push):
            for name, change in event.action.images.items():
                if change.memory is not None:
                    yield "events", index, event.verb, name, "memory"


def has_memory_usage(scenario: Scenario) -> bool:
    """Return True if the scenario declares the memory of an image or of other processes."""
    has_events = any(event.memory is not None for event in scenario.events)
    return has_events or any(find_image_memory_settings(scenario))
