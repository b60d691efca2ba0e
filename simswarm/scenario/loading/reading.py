"""Pairs a loaded scenario with its source document, so that errors can report their line."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from simswarm.docker.compose.model import Config
from simswarm.files.problems import Place, Problem
from simswarm.files.yamltext import Document, Path
from simswarm.scenario.loading.event_strings import list_events_with_stacks
from simswarm.scenario.loading.stack_files import LoadedStack
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.actions import Deploy, Docker


class Reading(NamedTuple):
    """A loaded scenario, together with its source document and its stacks."""

    scenario: Scenario
    document: Document
    data: Any
    """The scenario's YAML data, including the overrides from `--set`."""
    stacks: tuple[LoadedStack, ...]
    """The initial stacks, followed by the stacks that events deploy."""
    is_partial: bool = False
    """True if placeholders replace invalid parts. Only unknown names are worth reporting then."""
    may_be_missing_names: bool = False
    """True if a section that failed to load may have declared nodes or services."""

    def with_masked_configs(self, written: Scenario, masked: Scenario) -> Reading:
        """Return a reading whose stacks know what masking their scenario has made of them."""
        pairs = zip(_list_stack_configs(written), _list_stack_configs(masked), strict=True)
        changed = [(old, new) for old, new in pairs if old != new]
        stacks = (
            stack._replace(
                masked_config=next((new for old, new in changed if old == stack.config), None)
            )
            for stack in self.stacks
        )
        return self._replace(stacks=tuple(stacks))

    def find_position(self, text: str, path: Path) -> Place:
        """Return the source position of `text` at or below `path`, in a key or a value.

        If the text doesn't occur there, return the position of the path itself.
        """
        below = list(_walk_strings(self.value(path), path)) if text else []
        for exact in (True, False):  # prefer an exact match to a substring
            for where, candidate, is_key in below:
                is_match = candidate == text if exact else text in candidate
                if is_match:
                    if is_key:
                        return self.document.place(where, key=True)
                    return self.document.within(where, candidate.index(text), len(text))
        return self.document.place(path)

    def find_name_conflict(
        self, noun: str, names: Sequence[str | None], path: tuple[str, int, str]
    ) -> Iterator[Problem]:
        """Yield an error if an earlier item of a list has the name or id that is at this path."""
        _, index, key = path
        if (name := names[index]) is not None and (first := names.index(name)) < index:
            hint = f"{noun} number {first + 1} already has this {key}"
            yield self.document.problem("E122", f"the {key} '{name}' is already in use", path, hint)

    def value(self, path: Path) -> Any:
        """Return the value at a path; parts of the path that don't exist are skipped."""
        current = self.data
        for part in path:
            if isinstance(current, dict):
                current = current.get(str(part), current)
            elif isinstance(current, list) and isinstance(part, int) and part < len(current):
                current = current[part]
        return current

    @property
    def is_incomplete(self) -> bool:
        """True if a part of the scenario could not be loaded, so that some names may be missing."""
        return self.may_be_missing_names or any(stack.has_errors for stack in self.stacks)


def _list_stack_configs(scenario: Scenario) -> Iterator[Config]:
    for event in list_events_with_stacks(scenario):
        if isinstance(event.action, Deploy | Docker) and event.action.stack is not None:
            yield event.action.stack.config


def _walk_strings(value: Any, path: Path) -> Iterator[tuple[Path, str, bool]]:
    """Yield the path and text of each string in a value, and whether the string is a key."""
    if isinstance(value, str):
        yield path, value, False
    elif isinstance(value, list):
        for index, child in enumerate(value):
            yield from _walk_strings(child, (*path, index))
    elif isinstance(value, dict):
        for key, child in value.items():
            yield (*path, key), key, True
            yield from _walk_strings(child, (*path, key))
