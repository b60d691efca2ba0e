"""Records the file and line of a scenario's parts."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from pydantic import PrivateAttr

from simswarm.files.yamltext import Document
from simswarm.scenario.grammar.forms import FrozenModel
from simswarm.scenario.model.environment import Variable
from simswarm.scenario.secret_key import SecretKey


@dataclass(frozen=True)
class Origin:
    """Source metadata of a scenario element, which is neither serialized nor compared."""

    file: str = field(default="", compare=False)
    line: int = field(default=0, compare=False)
    warnings: tuple[str, ...] = field(default=(), compare=False)
    document: Document | None = field(default=None, compare=False)
    """The source document of a hunt, used to locate errors that only the hunt detects."""
    named_files: tuple[str, ...] = field(default=(), compare=False)
    """The names of the files that the scenario refers to."""
    stack_files: tuple[str, ...] = field(default=(), compare=False)
    """The paths of the stack's files; empty if the stack is inline, or not the only one."""
    variable_options: tuple[str, ...] = field(default=(), compare=False)
    """The words of `--env` and `--env-file` on the command line, without secret values."""
    is_in_browser: bool = field(default=False, compare=False)
    """True if that command line is the browser's, which has only some of the commands."""
    input_files: tuple[Path, ...] = field(default=(), compare=False, repr=False)
    """The absolute paths of the scenario file and the files it read. Saving never overwrites them.
    """
    file_warnings: Mapping[str, str] = field(default_factory=dict, compare=False)
    """Maps each warning about a private file to that file's name."""
    unused_variables: Mapping[str, Variable] = field(
        default_factory=dict, compare=False, repr=False
    )
    """Variables from env files that nothing references. They are never serialized, but an event
    that is added later can use them.
    """
    written_secrets: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)
    """The secrets of the stacks and events by fingerprint, with which a session answers clients."""
    states_model_version: bool = field(default=False, compare=False)
    """True if its lock needs `x-model-version`, or its readable words would be masked."""
    key: SecretKey = field(default_factory=SecretKey, compare=False, repr=False)
    """The key for the fingerprints of secrets, including those that are added later."""
    included_variables: frozenset[str] = field(default=frozenset(), compare=False)
    """The variables that are part of an env file's values, which a locked scenario has expanded."""
    empty_variables: tuple[str, ...] = field(default=(), compare=False)
    """The variables that stacks and env files refer to, and that have no value or default."""
    inherited_images: Mapping[str, str] = field(default_factory=dict, compare=False)
    """Maps each entry of `images` that the loader has added to the entry that it stems from."""
    assumes: bool = field(default=False, compare=False)
    """True if the scenario has no `cluster` section, so that cluster settings are inferred."""
    is_changed: bool = field(default=False, compare=False)
    """True if the scenario was modified after loading, by setting overrides or by forking a run."""


class SourceLocatedModel(FrozenModel):
    """Base class of models that record their source file and line."""

    _origin: Origin = PrivateAttr(default_factory=Origin)

    @property
    def line(self) -> int:
        """The line at which the element begins, or 0 if it wasn't loaded from a file."""
        return self._origin.line

    @property
    def origin(self) -> Origin:
        """The element's source file, and other metadata recorded during loading."""
        return self._origin

    def with_origin(self, origin: Origin) -> Self:
        """Return a copy with another origin."""
        copy = self.model_copy()
        copy._origin = origin
        return copy
