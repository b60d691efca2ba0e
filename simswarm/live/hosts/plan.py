"""Assign the host containers of a live swarm to the machines that will run them."""

from __future__ import annotations

from typing import Literal

from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.values import Value
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.versions import OLDEST, Version, version

SwarmKind = Literal["simswarm", "docker"]
"""The implementation that the nodes run: simswarm's or Docker's."""
FIRST_PORT = 14801
"""The first of the consecutive UDP ports on which hosts publish their cross-machine tunnels."""
RELEASES = ("forky", "trixie", "bookworm")
"""The releases of Debian that hosts can run, the newest first."""


def choose_debian_release(engine: str) -> str:
    """Return the release of Debian whose Docker is closest to `cluster.engine`."""
    major = (version(engine) or OLDEST)[0]
    if major <= OLDEST[0]:
        return "bookworm"
    return "trixie" if major <= 27 else "forky"


def strip_package_revision(engine: str) -> str:
    """Return the release of an engine that Debian has packaged: 28.5.2 for `28.5.2+dfsg4`."""
    return engine.partition("+")[0]


def describe_version_mismatch(asked: str, running: str) -> str:
    """Return a note if the hosts' Docker version differs from `cluster.engine`, otherwise ""."""
    wanted: Version = version(asked) or OLDEST
    if (version(running) or ())[: len(wanted)] == wanted:
        return ""
    return f"cluster.engine is {asked}, but the hosts run Debian's Docker Engine {running}"


class UnusableImage(Unavailable):
    """An image exists, but the machines of a swarm can't use it."""

    def __init__(self, problem: str, hint: str) -> None:
        super().__init__(f"{problem}: {hint}")
        self.problem = problem
        self.hint = hint


class MachineRecord(Value, frozen=True, array_like=False):
    """The connection details of a machine that runs host containers."""

    context: str
    """The Docker context; empty for the local engine."""
    variables: tuple[tuple[str, str], ...]
    """The environment variables for connecting: `DOCKER_HOST` and the TLS settings."""
    engine_id: str = ""
    address: str = ""
    """The IPv4 address at which other machines reach its hosts; unused with one machine."""
    architecture: str = ""
    """The output of `uname -m`, such as `x86_64`; empty if unknown."""

    @property
    def name(self) -> str:
        """The machine's display name."""
        return self.context or "the local engine"

    @property
    def url(self) -> str:
        """The value of `DOCKER_HOST`."""
        return dict(self.variables)["DOCKER_HOST"]


class HostPlan(Value, frozen=True, array_like=False):
    """The assignment of a swarm's hosts to machines, in round-robin order."""

    machines: tuple[MachineRecord, ...]
    names: tuple[str, ...]
    """The names of all nodes, including those that join later."""
    release: str
    """The Debian release of the hosts, which determines their Docker Engine version."""

    def number(self, name: str) -> int:
        """Return a host's number on the LAN, counting from 1."""
        return self.names.index(name) + 1

    def get_machine_of_host(self, name: str) -> MachineRecord:
        """Return the machine that runs the host `name`."""
        return self.machines[self.names.index(name) % len(self.machines)]

    def list_hosts_on(self, machine: MachineRecord) -> tuple[str, ...]:
        """Return the names of a machine's hosts."""
        return self.names[self.machines.index(machine) :: len(self.machines)]

    def list_probed_paths(self) -> list[tuple[str, str]]:
        """Return the pairs of hosts between which probes are sent, each with the sender first.

        The first host of each machine sends to all hosts of the others, to cover every port.
        """
        return [
            (source, target)
            for source in self.names[: len(self.machines)]
            for target in self.names
            if self.get_machine_of_host(source) != self.get_machine_of_host(target)
        ]

    def get_published_address(self, name: str) -> tuple[str, int] | None:
        """Return the IP address and UDP port on which a host is published.

        Return None if all hosts run on a single machine.
        """
        if len(self.machines) == 1:
            return None
        return self.get_machine_of_host(name).address, FIRST_PORT + self.names.index(name)

    def describe(self) -> list[str]:
        """Return the lines that tell the user what will be started, and where."""
        lines = [f"plan: {plural(len(self.names), 'host')}, each a privileged container"]
        for machine in self.machines:
            hosts = ", ".join(map(self._describe_host, self.list_hosts_on(machine)))
            lines.append(f"  {machine.name} ({machine.url}): {hosts}")
        ports = "the hosts publish no port"
        if len(self.machines) > 1:
            ports = "these ports bypass firewalls such as ufw, and accept only the peers' addresses"
        return [
            *lines,
            "  the hosts' image and the kernel modules that they load remain afterwards",
            f"  the hosts' LAN is neither encrypted nor authenticated; {ports}",
            "  only `live env` opens the ports of services, on 127.0.0.1 of this machine",
        ]

    def format_connectivity_error(self, source: str, target: str, *, passes_small: bool) -> str:
        """Return the error message for two hosts that can't exchange full-size packets."""
        first = self.get_machine_of_host(source)
        second = self.get_machine_of_host(target)
        if passes_small:
            return (
                f"only small packets get from {source} on {first.name} to {target} on "
                f"{second.name} and back: the path needs an MTU of 1500, or must allow UDP "
                f"fragments"
            )
        if first == second:
            return (
                f"{source} and {target} can't reach each other on {first.name}: let containers on "
                f"its default bridge talk to each other ('icc' in daemon.json, and its firewall)"
            )
        ports = f"{FIRST_PORT}-{FIRST_PORT + len(self.names) - 1}"
        return (
            f"{self._describe_host(source)} and {self._describe_host(target)} can't reach each "
            f"other: open the UDP ports {ports} between {first.name} and {second.name}, both ways "
            f"and without NAT, or choose other addresses with --on CONTEXT=ADDRESS"
        )

    def _describe_host(self, name: str) -> str:
        published = self.get_published_address(name)
        return name if published is None else "{} at {}:{}/udp".format(name, *published)
