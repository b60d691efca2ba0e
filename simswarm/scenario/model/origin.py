"""Records the file and line of a scenario's parts."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from pydantic import PrivateAttr

from simswarm.files.yamltext import Document
from simswarm.scenario.grammar.forms import FrozenModel
from simswarm.scenario.model.environment import Variable


@dataclass(frozen=True)
class Origin:
    """The source of a part. It isn't written, and is ignored when scenarios are compared."""

    file: str = field(default="", compare=False)
    line: int = field(default=0, compare=False)
    warnings: tuple[str, ...] = field(default=(), compare=False)
    document: Document | None = field(default=None, compare=False)
    """The text of a hunt, for the places of errors that only the hunter can find."""
    named_files: tuple[str, ...] = field(default=(), compare=False)
    """The names of the files that it refers to."""
    input_files: tuple[Path, ...] = field(default=(), compare=False, repr=False)
    """The absolute paths of its own file and of those files. Saving never overwrites them."""
    file_warnings: Mapping[str, str] = field(default_factory=dict, compare=False)
    """Warnings of private files, each with the file's name."""
    unused_variables: Mapping[str, Variable] = field(
        default_factory=dict, compare=False, repr=False
    )
    """Variables from files that nothing asks for. They are never written, but an event that is
    added later can use them."""
    assumes: bool = field(default=False, compare=False)
    """True if the file has no `cluster`, so that what its stacks need is made up."""
    is_changed: bool = field(default=False, compare=False)
    """True if settings or a fork have changed what the file says."""


class Located(FrozenModel):
    """Base of parts that know the line of the file at which they begin."""

    _origin: Origin = PrivateAttr(default_factory=Origin)

    @property
    def line(self) -> int:
        """The line; 0 if the part comes from no file."""
        return self._origin.line

    @property
    def origin(self) -> Origin:
        """The file of the part, and what was found while it was read."""
        return self._origin

    def with_origin(self, origin: Origin) -> Self:
        """Return a copy with another origin."""
        copy = self.model_copy()
        copy._origin = origin
        return copy
