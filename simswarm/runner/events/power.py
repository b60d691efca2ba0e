"""Powers machines on again after crashes, disk faults and rolling maintenance.

Invariant: a manager that has lost its disk never boots again under its old Raft id.

`boots.py` simulates the time between powering on a machine and the start of its node.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from simswarm.runner.events.boots import BootTracker
from simswarm.runner.events.client import get_join_token
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model import Cluster, Event
from simswarm.swarm.base.time import Duration
from simswarm.worlds.world import World

CANNOT_RESTART_MESSAGE = (
    "{} can't restart: a manager that has lost its disk must rejoin the swarm; "
    "`demote` and `remove` it, then use `join` with `role: manager`"
)


class MachinePower:
    """Boots the machines that events have taken down."""

    def __init__(
        self, world: World, view: ClusterView, cluster: Cluster, warn: Callable[[Event, str], None]
    ) -> None:
        """Create the power control. `warn` is called for a machine that an event can't boot."""
        self._world = world
        self._view = view
        self._cluster = cluster
        self._warn = warn
        self.boots = BootTracker(world, cluster, self._start_node)

    def is_wiped(self, name: str) -> bool:
        """Return True if the node is a manager that is down and has lost its disk.

        A Raft member that has lost its votes must not restart under its old id, but may join again.
        """
        truth = self._view.truth
        return name in truth.lost_disks and name in truth.group.values()

    def switch_on(self, name: str) -> None:
        """Power on a machine and the switch of its rack."""
        if rack := self._world.topology.places.get(name):
            self._world.set_power(rack, is_on=True)
        self.boots.switch_on(name)

    def boot_after(self, event: Event, name: str) -> None:
        """Power on a machine that an event has taken down, or warn if its node can't restart."""
        if self.is_wiped(name):
            self._warn(event, CANNOT_RESTART_MESSAGE.format(name))
        else:
            self.switch_on(name)

    def boot_after_maintenance(self, event: Event, name: str) -> Duration:
        """Power on a machine that a `patch` has shut down, and return its minimum boot time."""
        self.boots.set_powered_off(name, is_off=True)
        self.boot_after(event, name)
        return self.boots.delay(name)

    def expect_start_or_stop(self, nodes: Sequence[str], reason: str) -> Callable[[], str]:
        """Return a function that gives `reason` until one of the nodes has started or stopped."""

        def read_states() -> list[tuple[bool, int]]:
            return [(host.up, host.boot_number) for host in map(self._world.host, nodes)]

        before = read_states()
        return lambda: reason if read_states() == before else ""

    def _start_node(self, name: str) -> None:
        """Start a node.

        A node with an empty disk joins automatically. It uses the current join token, because
        tokens may have changed since the swarm was formed.
        """
        cluster = self._cluster
        initial_nodes = (*cluster.manager_names, *cluster.worker_names)
        if name in self._view.truth.lost_disks and cluster.formed and name in initial_nodes:
            role = "manager" if name in cluster.manager_names else "worker"
            token = get_join_token(self._view, role)
            self._world.configure_rejoin(name, cluster.manager_names, token)
        self._world.restart(name)
