"""Defines the experiments, and the form in which real and simulated runs are compared.

The swarm has a manager with the clients and a worker with the server. Times are in seconds.
"""

from __future__ import annotations

import gzip
from pathlib import Path
from typing import Literal

import msgspec

from tools.origin import ROOT

RECORDINGS = ROOT / "tests" / "data" / "servers"
PORT = 8080

Outcome = Literal["ok", "no address", "refused", "closed", "timeout", "bad gateway"]
"""`closed`: the connection ended before the response, by FIN or RST."""


class Cut(msgspec.Struct, frozen=True):
    """A temporary partition of the worker. Flows: `new` and `kept` (persistent) connections."""

    seconds: float
    linear_timeouts: int = 4
    """The client's `tcp_syn_linear_timeouts`: 4 is the default, 0 is as before Linux 6.5."""
    rate = 10
    timeout = 10


class Stop(msgspec.Struct, frozen=True):
    """The service is scaled to 0. Flows: by `name` over an overlay, and to a host `port`."""

    sigterm: Literal["finish", "drop", "ignore"]
    grace: int
    rate = 4
    takes = 6
    timeout = 10


class Unknown(msgspec.Struct, frozen=True):
    """A proxy that resolves once starts while its backend's service has no task."""

    mode: Literal["dnsrr", "vip"]


class Replace(msgspec.Struct, frozen=True):
    """The `dnsrr` backend of such a proxy is replaced, later the proxy. Flows: `proxy`, `name`."""

    stale = 60
    """The time between the two replacements."""
    rate = 2
    timeout = 5


class Download(msgspec.Struct, frozen=True):
    """Large responses cross a link that loses packets in both directions. Flow: `new`."""

    loss: int
    megabytes = 2
    megabits_per_second = 100
    rate = 0.5
    count = 7
    timeout = 60


Case = Cut | Stop | Unknown | Replace | Download

CASES: dict[str, Case] = {
    "cut-0.9s": Cut(0.9),
    "cut-2.5s": Cut(2.5),
    "cut-3.6s": Cut(3.6),
    "cut-3.6s-doubling": Cut(3.6, linear_timeouts=0),
    "stop-finish": Stop("finish", grace=10),
    "stop-finish-late": Stop("finish", grace=2),
    "stop-drop": Stop("drop", grace=10),
    "stop-ignore": Stop("ignore", grace=10),
    "once-unknown-dnsrr": Unknown("dnsrr"),
    "once-unknown-vip": Unknown("vip"),
    "once-replaced": Replace(),
    **{f"download-loss-{loss}": Download(loss) for loss in (0, 1, 5, 10, 20)},
}


class Request(msgspec.Struct, frozen=True, array_like=True):
    """A request as its client saw it."""

    flow: str
    sent: float
    duration: float
    outcome: Outcome


class Run(msgspec.Struct, frozen=True, omit_defaults=True):
    """One run of a case."""

    requests: tuple[Request, ...] = ()
    times: dict[str, float] = {}
    """By event, such as `cut` or `sigterm`."""
    exit_code: int | None = None


class Recording(msgspec.Struct, frozen=True):
    """The real runs of a case."""

    software: str
    runs: tuple[Run, ...]


def load(name: str, folder: Path = RECORDINGS) -> Recording:
    """Read the recording of a case."""
    text = gzip.decompress((folder / f"{name}.json.gz").read_bytes())
    return msgspec.json.decode(text, type=Recording)


def save(name: str, recording: Recording, folder: Path = RECORDINGS) -> None:
    """Write the recording of a case."""
    packed = gzip.compress(msgspec.json.encode(recording), mtime=0)
    (folder / f"{name}.json.gz").write_bytes(packed)
