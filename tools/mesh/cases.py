"""Defines the experiments, and the form in which real and simulated runs are compared.

The swarm has a manager and two workers, which run the tasks. Requests come from outside, each on a
new connection to a published port. Times are in seconds. Every stage of a task lasts long enough
to receive many requests, even on an emulated machine.
"""

from __future__ import annotations

import gzip
from pathlib import Path
from typing import Generic, Literal, TypeVar

import msgspec

from tools.origin import ROOT

RECORDINGS = ROOT / "tests" / "data" / "mesh"
PORT = 8080
NODES = ("m1", "w1", "w2")
ENTRIES = ("m1", "w1")
"""The nodes at which requests enter: one without tasks, and one that can have some."""
CRASHED = "w2"
LISTEN = 10
"""The time from a container's start until it accepts connections."""
HEALTHY = 18
"""The time from a container's start until its health check, if it has one, can succeed."""
HEALTH_INTERVAL = 4
GRACE = 7
"""The stop grace period. The server ignores SIGTERM, so it answers whatever still reaches it."""
TIMEOUT = 25


class Flow(msgspec.Struct, frozen=True):
    """Requests that enter at one node."""

    entry: str
    rate: int
    takes: int = 0
    """The time for which the server works on a request."""

    @property
    def timeout(self) -> int:
        """The time after which the client gives up."""
        return max(TIMEOUT, self.takes * 3 // 2)


QUICK = tuple(Flow(entry, rate=4) for entry in ENTRIES)


class Case(msgspec.Struct, frozen=True):
    """An update of the service in the given order, or the crash of a worker."""

    action: Literal["stop-first", "start-first", "crash"]
    replicas: int = 2
    has_health_check: bool = False
    delay: int = 0
    """The update's delay between two tasks."""
    slow: Flow = Flow("m1", rate=1, takes=30)
    """Requests that are meant to be still open when their task ends."""


CASES = {
    "stop-first": Case("stop-first", delay=LISTEN + 6, slow=Flow("m1", rate=1, takes=14)),
    "stop-first-single": Case("stop-first", replicas=1),
    "start-first": Case("start-first", has_health_check=True),
    "crash": Case("crash", slow=Flow("m1", rate=1, takes=14)),
}


Outcome = Literal["answered", "refused", "closed", "no route", "timed out"]
"""`closed`: the connection ended before the response, by FIN or RST."""
Change = Literal[
    "start", "listen", "healthy", "sigterm", "exit", "crash", "node down",
    "added", "disabled", "removed",
]  # fmt: skip
"""`node down` is the manager's verdict. The last three are changes of a node's IPVS table."""


class Request(msgspec.Struct, frozen=True, array_like=True):
    """A request as its client saw it."""

    flow: Flow
    sent: float
    duration: float
    outcome: Outcome
    task: str = ""
    """The task that answered."""


class Event(msgspec.Struct, frozen=True, array_like=True):
    """Something that happened to a task."""

    time: float
    task: str
    change: Change
    node: str
    """The task's node, or the node whose IPVS table has changed."""


class Run(msgspec.Struct, frozen=True):
    """One run of a case. The update or the crash begins at time 0."""

    requests: tuple[Request, ...]
    events: tuple[Event, ...]


RunT = TypeVar("RunT")


class Recording(msgspec.Struct, Generic[RunT], frozen=True):
    """The real runs of a case."""

    software: str
    runs: tuple[RunT, ...]


def read_json(name: str) -> bytes:
    """Read the recording of a case without decoding it."""
    return gzip.decompress((RECORDINGS / f"{name}.json.gz").read_bytes())


def load(name: str) -> Recording[Run]:
    """Read the recording of a case."""
    return msgspec.json.decode(read_json(name), type=Recording[Run])


def save(name: str, recording: Recording[RunT], folder: Path = RECORDINGS) -> None:
    """Write the recording of a case."""
    packed = gzip.compress(msgspec.json.encode(recording), mtime=0)
    (folder / f"{name}.json.gz").write_bytes(packed)
