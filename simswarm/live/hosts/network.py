"""Watch the real network under a live swarm for lost packets and paused connections.

    supervisor ── CountProbes ──> the first host of a machine ── probes ──> all hosts of the others

Loss is computed from the probes' numbers (`worlds/live/guest/probes.py`), not from their times. So
a host that is merely slow, or whose connection has paused, never appears to lose packets.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from typing import TYPE_CHECKING, NamedTuple

from simswarm.live.hosts.plan import HostPlan, MachineRecord
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.worlds.live.guest.commands import CountProbes, ProbeCounts

if TYPE_CHECKING:
    from simswarm.live.hosts.host import Host

PERIOD: Duration = 250 * MILLISECOND
"""The interval between two requests to a host."""
# A gap is the loss of 10 among 100 probes: half a second of them, or a tenth of five seconds.
WINDOW_PROBES = 100
GAP_PROBES = 10


class Gap(NamedTuple):
    """Packet loss between two machines, which began after `since`."""

    since: Instant
    text: str


class _Sample(NamedTuple):
    """The totals of one path, which cover all probes that were sent before `at`."""

    at: Instant
    sent: int
    lost: int


class _Request(NamedTuple):
    at: Instant
    response: Future[ProbeCounts]
    sent: Mapping[str, tuple[Instant, int]]
    """The number of probes that each host was known to have sent, and since when."""


class NetworkWatch:
    """Polls the hosts' probe counts. Times are on the supervisor's monotonic clock."""

    def __init__(
        self,
        plan: HostPlan,
        hosts: Mapping[str, Host],
        on_gap: Callable[[Gap], None],
        on_pause: Callable[[MachineRecord, Duration], None],
    ) -> None:
        """Call `on_gap` repeatedly while packets are lost, and `on_pause` after each pause."""
        self._plan = plan
        self._hosts = hosts
        self._on_gap = on_gap
        self._on_pause = on_pause
        self._requests: dict[str, _Request] = {}
        self._sent: dict[str, tuple[Instant, int]] = {}
        self._samples = {path: deque[_Sample]() for path in plan.list_probed_paths()}
        self._pauses: dict[MachineRecord, tuple[Instant, Instant]] = {}
        """The start and the end of each machine's latest pause."""
        self._last_step: Instant = 0

    def step(self, now: Instant) -> None:
        """Evaluate the responses that have arrived, and ask again.

        Raises:
            Unavailable: the connection to a host was lost.
        """
        self._track_pauses(now)
        for name, host in self._hosts.items():
            if request := self._requests.get(name):
                if not request.response.done() or now - request.at < PERIOD:
                    continue
                for gap in self._add_counts(name, request):
                    self._on_gap(gap)
            response = host.ask(CountProbes(), ProbeCounts)
            self._requests[name] = _Request(now, response, dict(self._sent))

    def has_checked(self, until: Instant) -> bool:
        """Return True if all probes that were sent before `until` have been accounted for."""
        return all(samples and samples[-1].at >= until for samples in self._samples.values())

    def get_pause(self, name: str, since: Instant) -> Duration:
        """Return how much of the latest pause of a host's connection came after `since`."""
        start, end = self._pauses.get(self._plan.get_machine_of_host(name), (0, 0))
        return max(0, end - max(start, since))

    def _add_counts(self, name: str, request: _Request) -> Iterator[Gap]:
        counts = request.response.result()
        self._sent[name] = request.at, counts.sent
        for (source, target), samples in self._samples.items():
            if target != name or source not in request.sent:
                continue
            at, sent = request.sent[source]
            highest, received = counts.received.get(self._plan.number(source), (0, 0))
            sent = max(sent, highest)
            samples.append(latest := _Sample(at, sent, sent - received))
            while len(samples) > 2 and sent - samples[1].sent >= WINDOW_PROBES:
                samples.popleft()
            if latest.lost - samples[0].lost >= GAP_PROBES:
                since = max(sample.at for sample in samples if sample.lost <= samples[0].lost)
                ends = (self._plan.get_machine_of_host(host).name for host in (source, target))
                samples.clear()
                samples.append(latest)
                yield Gap(since, "the network from {} to {} lost packets".format(*ends))

    def _track_pauses(self, now: Instant) -> None:
        """Record the remote machines on which every host keeps a request waiting."""
        for machine in self._plan.machines:
            requests = [self._requests.get(name) for name in self._plan.list_hosts_on(machine)]
            waiting = [now if not sent or sent.response.done() else sent.at for sent in requests]
            start, end = self._pauses.get(machine, (0, 0))
            if now - max(waiting, default=now) > PERIOD and not machine.url.startswith("unix://"):
                self._pauses[machine] = max(waiting), now
            elif 0 < end == self._last_step:
                self._on_pause(machine, end - start)
        self._last_step = now
