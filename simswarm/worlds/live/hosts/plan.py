"""The machines of a live swarm, and the hosts on each."""

from __future__ import annotations

from simswarm.swarm.base.values import Value


class MachineRecord(Value, frozen=True, array_like=False):
    """A machine, with all that is needed to reach it again."""

    context: str
    """The Docker context; empty for the local engine."""
    url: str
    """As in `DOCKER_HOST`."""
    engine_id: str


class HostPlan(Value, frozen=True, array_like=False):
    """The hosts of a swarm. They are dealt out to the machines in turn."""

    machines: tuple[MachineRecord, ...]
    names: tuple[str, ...]
    """The nodes, also those that join later."""
    release: str
    """The release of Debian, which chooses the version of Docker."""

    def number(self, name: str) -> int:
        """Return a host's number on the LAN; the first has 1."""
        return self.names.index(name) + 1

    def machine_of(self, name: str) -> MachineRecord:
        """Return the machine that has a host."""
        return self.machines[self.names.index(name) % len(self.machines)]
