"""The machine properties that Docker Engine's container validation depends on."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from simswarm.swarm.model.objects import NodeDescription
from simswarm.swarm.model.specs import Port
from simswarm.swarm.model.versions import Rules, Version, get_version_rules, is_at_least
from simswarm.worlds.sim.machine.folders import Folders


@dataclass(slots=True)
class Machine:
    """The properties of a machine used for container validation, with a default `daemon.json`."""

    node: NodeDescription = field(default_factory=NodeDescription)
    folders: Folders = field(default_factory=Folders)
    volumes: dict[str, dict[str, str]] = field(default_factory=dict)
    """The `local` driver options of each volume that a container has created, by volume name."""
    is_disk_full: bool = False
    bound_ports: frozenset[str] = frozenset()
    """The ports, such as `80/tcp`, that containers outside the swarm publish on the machine."""
    list_task_ports: Callable[[str], Sequence[Port]] | None = None
    """Returns the host-mode ports of a task by its id, with the protocols that its config lacks."""

    @property
    def engine(self) -> str:
        """The machine's Docker Engine version."""
        return self.node.engine_version

    @property
    def rules(self) -> Rules:
        """The version-dependent behaviour of the machine's Docker Engine."""
        return get_version_rules(self.engine)

    def has_engine_at_least(self, since: Version) -> bool:
        """Return True if the machine's Docker Engine version is at least `since`."""
        return is_at_least(self.engine, since)
