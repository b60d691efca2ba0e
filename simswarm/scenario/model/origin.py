"""Records the file and line of a scenario's parts."""

from dataclasses import dataclass, field

from pydantic import PrivateAttr

from simswarm.scenario.grammar.forms import FrozenModel
from simswarm.scenario.text.positions import Document


@dataclass(frozen=True)
class Origin:
    """File, line and warnings of a part. It is ignored when scenarios are compared."""

    file: str = field(default="", compare=False)
    line: int = field(default=0, compare=False)
    warnings: tuple[str, ...] = field(default=(), compare=False)
    document: Document | None = field(default=None, compare=False)
    """The text of a hunt, for the places of errors that only the hunter can find."""


class Located(FrozenModel):
    """Base of parts that know the line of the file at which they begin."""

    _origin: Origin = PrivateAttr(default_factory=Origin)

    @property
    def line(self) -> int:
        """The line; 0 if the part comes from no file."""
        return self._origin.line
