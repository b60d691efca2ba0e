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
    FALSE_TOMBSTONE = (
        "A node that hears late of another one leaving a network also deletes the entries that "
        "this one has written since it came back.",
        "moby#47728",
    )
    OLD_GOSSIP_NAME = (
        "A node that hears a restarted node's old name after its new one drops that node.",
        "moby#53688",
    )
    SPLIT_GOSSIP = (
        "Two gossip groups stay apart if neither takes a node of the other for failed, and each "
        "node either has one of the managers that it first joined in its group, or reaches none.",
        "libnetwork networkdb/cluster.go (rejoinClusterBootStrap)",
    )
    MISSED_GOSSIP_KEYS = (
        "A node that has missed several rotations of the gossip keys installs only the newest "
        "key, and can't gossip until the next rotation.",
        "swarmkit#1954",
    )
    UNBOUND_TASK = (
        "A task that is updated while it waits for its health check never gets names or requests.",
        "moby#35508",
    )
    SHARED_VIRTUAL_IP = (
        "If a node has two load balancers for one virtual IP or port, as after a change of "
        "published ports, only the first gets tasks.",
        "moby#41364",
    )
    CHANGED_SERVICE_NAMES = (
        "A service's virtual IP and its names on a node are those of the first task there, and "
        "only those of the last task are removed.",
        "libnetwork service_common.go (addServiceBinding, rmServiceBinding)",
    )
    OLD_BALANCER_ADDRESS = (
        "A node keeps its old address on a network if the managers take it off the network and "
        "attach it again while one of its containers is still there.",
        "moby daemon/cluster/executor/container/executor.go (Configure)",
    )
    REUSED_TASK_ADDRESS = (
        "A task that gets the address of a disabled task of its service keeps the weight 0.",
        "libnetwork service_linux.go (addLBBackend)",
    )

    # operations

    # tasks and nodes

    # updates and work
