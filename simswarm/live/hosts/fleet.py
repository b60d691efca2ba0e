"""All hosts of one live swarm: connect to them, and join them to a LAN.

Not here: starting them (`start.py`), the nodes on them (`supervisor/hosted_node.py`), removing them
(`machine.py`).
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from types import NoneType
from typing import TypeVar

from simswarm.live.hosts.host import Host
from simswarm.live.hosts.links import Links
from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.plan import HostPlan
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.worlds.live.guest import orders
from simswarm.worlds.live.guest.lan import TUNNEL_PORT
from simswarm.worlds.live.guest.peers import FULL_SIZE
from simswarm.worlds.sim.network.faults import NetworkFaults

T = TypeVar("T")
LONGEST_SILENCE = 30 * SECOND
"""A host that doesn't answer for this long is lost."""
ANSWER_SECONDS = 30.0
"""The time limit for an order during a run."""
START_SECONDS = 900.0
"""The time limit for an order while the hosts start; an emulated machine needs minutes."""


class Fleet:
    """The streams to all hosts of a swarm."""

    def __init__(self, label: str, plan: HostPlan) -> None:
        """Connect to hosts that are running.

        Raises:
            Unavailable: a machine doesn't answer, or a host is gone.
        """
        self.plan = plan
        self.links = Links(plan)
        self._faults_told: dict[str, orders.UseFaults] = {}
        self.hosts: dict[str, Host] = {}
        self.clock_precision: Duration = 0
        """The largest possible error of a host's time, in all checks so far."""
        self._bridge_addresses: dict[str, str] = {}
        self._told: list[Future[object]] = []
        """Orders for whose answer nobody waits."""
        with contextlib.ExitStack() as resources:
            self._connect(label, resources)
            for host in self.hosts.values():
                _result(host, host.connected)
            self._resources = resources.pop_all()

    def _connect(self, label: str, resources: contextlib.ExitStack) -> None:
        loop = resources.enter_context(_background_loop())
        machines = {one: resources.enter_context(Machine(one)) for one in self.plan.machines}
        found = {record: machine.find_hosts(label) for record, machine in machines.items()}
        for name in self.plan.names:
            record, number = self.plan.machine_of(name), self.plan.number(name)
            if name not in found[record]:
                raise Unavailable(f"the host of {name} has ended")
            entry = found[record][name]
            self.hosts[name] = Host(name, number, machines[record], entry["Id"], loop)
            resources.callback(self.hosts[name].close)
            bridge = entry["NetworkSettings"]["Networks"]["bridge"]
            self._bridge_addresses[name] = bridge["IPAddress"]

    def _peers_of(self, host: Host) -> tuple[orders.Peer, ...]:
        """Return all hosts, each with the address and port at which this one reaches it."""
        peers = []
        for name, peer in self.hosts.items():
            published = None if peer.machine is host.machine else self.plan.published(name)
            address, port = published or (self._bridge_addresses[name], TUNNEL_PORT)
            peers.append(orders.Peer(peer.number, address, port))
        return tuple(peers)

    def start_engines(self) -> str:
        """Join new hosts to their LAN and start their engines; return the version of Docker.

        Raises:
            Unavailable: an engine doesn't start, or two hosts can't reach each other.
        """
        self.ask_all(lambda host: orders.JoinLAN(host.number, self._peers_of(host)), NoneType)
        versions = self.ask_all(lambda host: orders.StartEngine(), str)
        self._check_lan()
        return versions[self.plan.names[0]]

    def _check_lan(self) -> None:
        """Let each host ping those after it; an answer shows that both directions work."""
        last = len(self.hosts)
        sizes = self.ask_all(
            lambda host: orders.PingPeers(tuple(range(host.number + 1, last + 1))), list[int]
        )
        for name, host in self.hosts.items():
            for other, size in zip(self.plan.names[host.number :], sizes[name], strict=True):
                if size < FULL_SIZE:
                    raise Unavailable(self.plan.explain_cut(name, other, passes_small=size > 0))

    def ask_all(self, order: Callable[[Host], orders.Order], result_type: type[T]) -> dict[str, T]:
        """Send each host an order, and return the results by the hosts' names.

        Raises:
            Unavailable: an order fails.
        """
        asked = {host: host.ask(order(host), result_type) for host in self.hosts.values()}
        return {host.name: _result(host, answer) for host, answer in asked.items()}

    def ask(self, name: str, order: orders.Order, result_type: type[T]) -> T:
        """Send a host an order that takes no time, and return its result.

        Raises:
            Unavailable: the order fails.
        """
        host = self.hosts[name]
        return _result(host, host.ask(order, result_type), ANSWER_SECONDS)

    def tell(self, name: str, order: orders.Order) -> None:
        """Send an order without waiting for it; if it fails, `check` raises the error."""
        self._told.append(self.hosts[name].ask(order, object))

    def check(self, now: Instant) -> None:
        """Check that all hosts are there, and have carried out what they were told.

        Raises:
            Unavailable: a stream is lost or silent, or an order has failed.
        """
        for host in self.hosts.values():
            self.clock_precision = max(self.clock_precision, host.machine.clock.precision)
            if host.lost:
                raise Unavailable(f"the stream to host {host.name} was lost: {host.lost}")
            if now - host.last_heard > LONGEST_SILENCE:
                seconds = LONGEST_SILENCE // SECOND
                raise Unavailable(f"host {host.name} has not answered for {seconds} s")
        for answer in [answer for answer in self._told if answer.done()]:
            self._told.remove(answer)
            answer.result()

    def apply_faults(self, faults: NetworkFaults) -> None:
        """Tell each host the faults of the links to it, if they have changed."""
        for name in self.hosts:
            order = orders.UseFaults(tuple(self.links.incoming(faults, name)))
            if self._faults_told.get(name) != order:
                self._faults_told[name] = order
                self.tell(name, order)

    def close(self) -> None:
        """Close all streams; the hosts keep running."""
        self._resources.close()


def _result(host: Host, answer: Future[T], seconds: float = START_SECONDS) -> T:
    try:
        return answer.result(seconds)
    except TimeoutError:
        raise Unavailable(f"host {host.name} doesn't answer") from None


@contextlib.contextmanager
def _background_loop() -> Iterator[asyncio.AbstractEventLoop]:
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, name="streams of hosts", daemon=True)
    thread.start()
    try:
        yield loop
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()
