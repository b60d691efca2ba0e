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
    SECOND_UPDATE_STOPS_OLD_TASK = (
        "An update that finds an up-to-date task beside the old one, as a failed or interrupted "
        "start-first update leaves it, shuts the old one down even if the other doesn't run.",
        "swarmkit manager/orchestrator/update/updater.go (worker, useExistingTask)",
    )
    RUNNING_BEFORE_HEALTHY = (
        "A task whose wait for its health check is interrupted counts as running at once, so that "
        "an update goes on.",
        "moby/moby#35508",
    )
