"""Connect to all hosts of a live swarm, send them commands, and join them to a LAN.

Hosts are started by `start.py` and removed by `machine.py`. The nodes on them are managed by
`supervisor/hosted_node.py`.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, wait
from types import NoneType
from typing import Any, TypeVar

from simswarm.live.hosts.host import Host
from simswarm.live.hosts.links import Links
from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.plan import HostPlan
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.worlds.live.guest import commands
from simswarm.worlds.live.guest.lan import TUNNEL_PORT
from simswarm.worlds.live.guest.peers import FULL_SIZE
from simswarm.worlds.sim.network.faults import NetworkFaults

T = TypeVar("T")
LONGEST_SILENCE = 30 * SECOND
"""The time without a message after which a host is considered lost."""
RESPONSE_SECONDS = 30.0
"""The timeout for a command during a run."""
START_SECONDS = 900.0
"""The timeout for a command while the hosts start; an emulated machine needs minutes."""
LOG_SECONDS = 2.0
"""The timeout for a log that explains why a run ends; Ctrl-C is deferred in the meantime."""
FLUSH_SECONDS = 1.0
"""The time that closing waits for the commands sent with `tell`."""


class Fleet:
    """The connections to all host containers of a live swarm."""

    def __init__(self, label: str, plan: HostPlan) -> None:
        """Connect to hosts that are running.

        Raises:
            Unavailable: a machine doesn't respond, or a host is gone.
        """
        self.plan = plan
        self.links = Links(plan)
        self._faults_sent: dict[str, commands.UseFaults] = {}
        self.hosts: dict[str, Host] = {}
        self.clock_precision: Duration = 0
        """The largest possible error of a host's time, in all checks so far."""
        self._bridge_addresses: dict[str, str] = {}
        self._pending: dict[Future[object], commands.Command] = {}
        """The pending responses to commands that were sent without waiting."""
        with contextlib.ExitStack() as resources:
            self._connect(label, resources)
            for host in self.hosts.values():
                _wait_for_response(host, host.connected)
            self._resources = resources.pop_all()

    def _connect(self, label: str, resources: contextlib.ExitStack) -> None:
        loop = resources.enter_context(_run_background_loop())
        machines = {
            machine: resources.enter_context(Machine(machine)) for machine in self.plan.machines
        }
        found = {record: machine.find_hosts(label) for record, machine in machines.items()}
        for name in self.plan.names:
            record = self.plan.get_machine_of_host(name)
            number = self.plan.number(name)
            if name not in found[record]:
                raise Unavailable(f"the host container of {name} has exited")
            entry = found[record][name]
            self.hosts[name] = Host(name, number, machines[record], entry["Id"], loop)
            resources.callback(self.hosts[name].close)
            bridge = entry["NetworkSettings"]["Networks"]["bridge"]
            self._bridge_addresses[name] = bridge["IPAddress"]

    def _list_peers(self, host: Host) -> tuple[commands.Peer, ...]:
        """Return all hosts, each with the address and port at which `host` can reach it."""
        peers = []
        for name, peer in self.hosts.items():
            published = (
                None if peer.machine is host.machine else self.plan.get_published_address(name)
            )
            address, port = published or (self._bridge_addresses[name], TUNNEL_PORT)
            peers.append(commands.Peer(peer.number, address, port))
        return tuple(peers)

    def start_engines(self) -> str:
        """Join new hosts to their LAN and start their engines; return the version of Docker.

        Raises:
            Unavailable: an engine doesn't start, or two hosts can't reach each other.
        """
        self.ask_all_hosts(
            lambda host: commands.JoinLAN(host.number, self._list_peers(host)), NoneType
        )
        versions = self.ask_all_hosts(lambda host: commands.StartEngine(), str)
        self._check_lan()
        if len(self.plan.machines) > 1:
            self.ask_all_hosts(self._build_probe_command, NoneType)
        return versions[self.plan.names[0]]

    def _build_probe_command(self, host: Host) -> commands.StartProbes:
        paths = self.plan.list_probed_paths()
        peers = self._list_peers(host)
        targets = (peers[self.plan.number(to) - 1] for source, to in paths if source == host.name)
        return commands.StartProbes(host.number, tuple(targets))

    def _check_lan(self) -> None:
        """Check connectivity by pinging once between each pair of hosts."""
        last = len(self.hosts)
        sizes = self.ask_all_hosts(
            lambda host: commands.PingPeers(tuple(range(host.number + 1, last + 1))), list[int]
        )
        for name, host in self.hosts.items():
            for other, size in zip(self.plan.names[host.number :], sizes[name], strict=True):
                if size < FULL_SIZE:
                    raise Unavailable(
                        self.plan.format_connectivity_error(name, other, passes_small=size > 0)
                    )

    def ask_all_hosts(
        self, command: Callable[[Host], commands.Command], result_type: type[T]
    ) -> dict[str, T]:
        """Send each host a command, and return the results by the hosts' names.

        Raises:
            Unavailable: a command fails.
        """
        asked = {host: host.ask(command(host), result_type) for host in self.hosts.values()}
        return {host.name: _wait_for_response(host, response) for host, response in asked.items()}

    def ask(self, name: str, command: commands.Command, result_type: type[T]) -> T:
        """Send a host a command that completes immediately, and return its result.

        Raises:
            Unavailable: the command fails.
        """
        host = self.hosts[name]
        return _wait_for_response(host, host.ask(command, result_type), RESPONSE_SECONDS)

    def read_log(self, name: str, program: commands.Program) -> str:
        """Return the end of the log of a program in a host, or the reason why it is missing."""
        host = self.hosts[name]
        try:
            return _wait_for_response(host, host.ask(commands.ReadLog(program), str), LOG_SECONDS)
        except Unavailable as error:
            return f"its log can't be read: {error.message}"

    def tell(self, name: str, command: commands.Command) -> None:
        """Send a command to a host without waiting; a failure is raised later by `check`."""
        self._pending[self.hosts[name].ask(command, object)] = command

    def request_receipts(self) -> list[Future[Any]]:
        """Return futures that complete once the hosts have begun all commands sent so far.

        A host reads its commands in order. Signals and link faults must also have taken effect.
        """
        immediate = [
            response
            for response, command in self._pending.items()
            if isinstance(command, commands.Signal | commands.UseFaults)
        ]
        return immediate + [host.ask(commands.ReadClock(), object) for host in self.hosts.values()]

    def check(self, now: Instant, longest_silence: Duration) -> None:
        """Check that all hosts are responsive, and that no command sent with `tell` has failed.

        Raises:
            Unavailable: a stream is lost or has timed out, or a command has failed.
        """
        for host in self.hosts.values():
            self.clock_precision = max(self.clock_precision, host.machine.clock.precision)
            host.check(now, longest_silence)
        for response in [response for response in self._pending if response.done()]:
            del self._pending[response]
            response.result()

    def apply_faults(self, faults: NetworkFaults) -> None:
        """Send each host the faults on its incoming links, if they have changed."""
        for name in self.hosts:
            command = commands.UseFaults(tuple(self.links.list_incoming_faults(faults, name)))
            if self._faults_sent.get(name) != command:
                self._faults_sent[name] = command
                self.tell(name, command)

    def close(self) -> None:
        """Close all streams; the hosts keep running."""
        try:
            wait(self._pending, FLUSH_SECONDS)  # Closing a stream discards what it hasn't sent.
        finally:
            self._resources.close()


def _wait_for_response(host: Host, response: Future[T], seconds: float = START_SECONDS) -> T:
    limit = time.monotonic() + seconds
    while not wait([response], 0.5).done:
        if host.connected.done():  # Only then does it send heartbeats.
            host.check(time.monotonic_ns(), LONGEST_SILENCE)
        if time.monotonic() > limit:
            raise Unavailable(f"host {host.name} on {host.machine.record.name} doesn't respond")
    return response.result()


@contextlib.contextmanager
def _run_background_loop() -> Iterator[asyncio.AbstractEventLoop]:
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, name="streams of hosts", daemon=True)
    thread.start()
    try:
        yield loop
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()
