"""The facts about a machine on which the engine's checks depend."""

from __future__ import annotations

from dataclasses import dataclass, field

from simswarm.swarm.model.objects import NodeDescription
from simswarm.swarm.model.versions import Rules, Version, is_at_least, rules_of
from simswarm.worlds.sim.machine.folders import Folders


@dataclass(slots=True)
class Machine:
    """A machine whose `daemon.json` has Docker's defaults."""

    node: NodeDescription = field(default_factory=NodeDescription)
    folders: Folders = field(default_factory=Folders)
    volumes: dict[str, dict[str, str]] = field(default_factory=dict)
    """The options of the `local` driver with which containers have created volumes, by name."""

    @property
    def engine(self) -> str:
        """The version of its engine."""
        return self.node.engine_version

    @property
    def rules(self) -> Rules:
        """The rules of its engine."""
        return rules_of(self.engine)

    def has_engine(self, since: Version) -> bool:
        """True if its engine has this version or a later one."""
        return is_at_least(self.engine, since)
