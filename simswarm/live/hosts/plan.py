"""The machines of a live swarm, and the hosts on each."""

from __future__ import annotations

from simswarm.swarm.base.values import Value
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.versions import OLDEST, Version, version

FIRST_PORT = 14801
"""With several machines, the first host's tunnel is published on this UDP port, and so on."""
RELEASES = ("forky", "trixie", "bookworm")
"""The releases of Debian that hosts can run, the newest first."""


def release_for(engine: str) -> str:
    """Return the release of Debian whose Docker is closest to `cluster.engine`."""
    major = (version(engine) or OLDEST)[0]
    if major <= OLDEST[0]:
        return "bookworm"
    return "trixie" if major <= 27 else "forky"


def version_note(asked: str, running: str) -> str:
    """Say that the hosts run another version of Docker than `cluster.engine`; else return ""."""
    wanted: Version = version(asked) or OLDEST
    if (version(running) or ())[: len(wanted)] == wanted:
        return ""
    return f"cluster.engine is {asked}, but the hosts run Debian's Docker Engine {running}"


class MachineRecord(Value, frozen=True, array_like=False):
    """A machine, with all that is needed to reach it again."""

    context: str
    """The Docker context; empty for the local engine."""
    variables: tuple[tuple[str, str], ...]
    """`DOCKER_HOST`, and the variables for TLS."""
    engine_id: str = ""
    address: str = ""
    """The IPv4 address at which other machines reach its hosts; unused with one machine."""

    @property
    def name(self) -> str:
        """The name in messages."""
        return self.context or "the local engine"

    @property
    def url(self) -> str:
        """The value of `DOCKER_HOST`."""
        return dict(self.variables)["DOCKER_HOST"]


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

    def hosts_on(self, machine: MachineRecord) -> tuple[str, ...]:
        """Return the names of a machine's hosts."""
        return self.names[self.machines.index(machine) :: len(self.machines)]

    def published(self, name: str) -> tuple[str, int] | None:
        """Return the address and UDP port of a host on its machine; None with one machine."""
        if len(self.machines) == 1:
            return None
        return self.machine_of(name).address, FIRST_PORT + self.names.index(name)

    def describe(self) -> list[str]:
        """Return the lines that tell the user what will be started, and where."""
        lines = [f"plan: {plural(len(self.names), 'host')}, each a container with root's powers"]
        for machine in self.machines:
            hosts = ", ".join(map(self._describe_host, self.hosts_on(machine)))
            lines.append(f"  {machine.name} ({machine.url}): {hosts}")
        ports = "no port is published"
        if len(self.machines) > 1:
            ports = "these ports bypass firewalls such as ufw, and accept only the peers' addresses"
        return [*lines, f"  the hosts' LAN is neither encrypted nor authenticated; {ports}"]

    def explain_cut(self, one: str, other: str, *, passes_small: bool) -> str:
        """Say what to change if two hosts can't exchange packets, or only small ones."""
        first, second = self.machine_of(one), self.machine_of(other)
        if passes_small:
            return (
                f"only small packets get from {one} on {first.name} to {other} on {second.name} "
                f"and back: the way needs an MTU of 1500, or must let fragments of UDP pass"
            )
        if first == second:
            return (
                f"{one} and {other} can't reach each other on {first.name}: let containers on its "
                f"default bridge talk to each other ('icc' in daemon.json, and its firewall)"
            )
        ports = f"{FIRST_PORT}-{FIRST_PORT + len(self.names) - 1}"
        return (
            f"{self._describe_host(one)} and {self._describe_host(other)} can't reach each other: "
            f"open the UDP ports {ports} between {first.name} and {second.name}, both ways and "
            f"without NAT, or choose other addresses with --on CONTEXT=ADDRESS"
        )

    def _describe_host(self, name: str) -> str:
        published = self.published(name)
        return name if published is None else "{} at {}:{}/udp".format(name, *published)
