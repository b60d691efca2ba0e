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
    START_BEFORE_SECRETS = (
        "After a boot, a node starts its tasks before it has their secrets and configs again, and "
        "they fail.",
        "swarmkit agent/worker.go (Init), agent/secrets/secrets.go",
    )
    RUNNING_BEFORE_HEALTHY = (
        "A task that is updated while it waits for its health check is reported running at once.",
        "swarmkit agent/task.go (run); moby/moby#35508",
    )
    UNHEALTHY_GOES_UNNOTICED = (
        "A container that turns unhealthy in the second after an update of its task keeps running.",
        "swarmkit agent/task.go (run); moby daemon/cluster/executor/container/controller.go (Wait)",
    )
    GENERIC_RESOURCES_ARE_REJECTED = (
        "Before Engine 23.0.2, any change of a node rejects a task with generic resources there.",
        "swarmkit manager/orchestrator/constraintenforcer; moby/swarmkit 770a4d305",
    )
    ENDED_TASKS_KEEP_RESERVATIONS = (
        "Before Engine 29.6, a task is rejected if it doesn't fit beside tasks that have ended.",
        "swarmkit manager/orchestrator/constraintenforcer; moby/swarmkit 4e661c892",
    )

    # updates and work
