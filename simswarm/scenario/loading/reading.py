"""A scenario with its source text, so that error messages can name the line."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from simswarm.files.problems import Place
from simswarm.files.yamltext import Document, Path
from simswarm.scenario.loading.stack_files import ReadStack
from simswarm.scenario.model import Scenario


class Reading(NamedTuple):
    """A scenario that was read, with its source."""

    scenario: Scenario
    document: Document
    data: Any
    """The YAML data of the scenario, changes by `--set` included."""
    stacks: tuple[ReadStack, ...]
    """The stacks at 0, then those of `deploy` events."""
    is_partial: bool = False
    """True if placeholders replace invalid parts. Only unknown names are worth reporting then."""
    hides_names: bool = False
    """True if an invalid part may have declared nodes or services."""

    def place_of(self, text: str, path: Path) -> Place:
        """Return where a text stands at a path or below it: as a key, as a value, or as a part of a
        value. If it isn't there, return the place of the path."""
        below = list(_texts(self.value(path), path)) if text else []
        for whole in (True, False):
            for where, found, is_key in below:
                if found == text if whole else text in found:
                    if is_key:
                        return self.document.place(where, key=True)
                    return self.document.within(where, found.index(text), len(text))
        return self.document.place(path)

    def value(self, path: Path) -> Any:
        """Return the value at a path; parts of the path that don't exist are skipped."""
        here = self.data
        for part in path:
            if isinstance(here, dict):
                here = here.get(str(part), here)
            elif isinstance(here, list) and isinstance(part, int) and part < len(here):
                here = here[part]
        return here

    @property
    def is_incomplete(self) -> bool:
        """True if something could not be read, so that some names may be missing."""
        return self.hides_names or any(stack.has_errors for stack in self.stacks)


def _texts(value: Any, path: Path) -> Iterator[tuple[Path, str, bool]]:
    """Yield the texts in a value with their paths, and whether they are keys."""
    if isinstance(value, str):
        yield path, value, False
    elif isinstance(value, list):
        for index, one in enumerate(value):
            yield from _texts(one, (*path, index))
    elif isinstance(value, dict):
        for key, one in value.items():
            yield (*path, key), key, True
            yield from _texts(one, (*path, key))
