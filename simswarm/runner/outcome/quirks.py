"""Names the quirks of Docker because of which a swarm may miss an outcome."""

from enum import Enum


class Quirk(Enum):
    """A way in which real swarms fall short. Its value is a sentence and the source."""

    def __init__(self, effect: str, source: str) -> None:
        self.effect, self.source = effect, source

    @property
    def label(self) -> str:
        """Its name in summaries and documents."""
        return self.name.lower().replace("_", " ")

    # networks

    # operations

    # tasks and nodes

    # updates and work
