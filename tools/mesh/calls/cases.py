"""Defines the experiments in which failed requests are counted, and the form of their results.

A swarm of three nodes runs echo servers on an overlay network. Several flows send requests to each
service during a fault or an update. Times are in seconds, and the first step is at time 0.
"""

from __future__ import annotations

from typing import Literal

import msgspec

from tools.mesh import cases as mesh_cases

RATE = 2
"""The requests per second of each flow.

Each request is sent at a random time within its slot of `1 / RATE` seconds. With fixed intervals,
the flows would share a round robin in lockstep, and each flow would always reach the same task.
"""
TIMEOUT = 5
LEAD_IN = 4
"""The time for which requests are sent before the first step."""
SETTLE = 10
"""The time from the start of the last task until the first request."""
LISTEN_MS = 2000
"""The time from a server's start until it accepts connections."""
STOP_MS = 100
"""The time from SIGTERM until a server exits."""
HEALTH_INTERVAL = 5
SERVER_PORT = 80
PUBLISHED_PORTS = {"web": 8080, "db": 8081}

Outcome = Literal[mesh_cases.Outcome, "unknown host"]


class Flow(msgspec.Struct, frozen=True):
    """The requests of one client to one service."""

    service: str
    route: Literal["vip", "mesh"]
    """`vip`: from a task on `node` to the service's name. `mesh`: from outside, through `node`."""
    client: Literal["new", "once", "kept", "pool"]
    """The client's use of connections.

    new: Each request has its own name lookup and its own connection.
    once: Each request has its own connection, but the name is looked up only once, as in nginx.
    kept: All requests share one persistent connection, as in HTTP/2.
    pool: Each persistent connection carries one request at a time, as in HTTP/1.1.
    """
    node: str

    @property
    def name(self) -> str:
        return f"{self.service}-{self.route}-{self.client}-{self.node}"


class Service(msgspec.Struct, frozen=True):
    """A replicated service of echo servers. It runs on the workers, if the swarm has any."""

    name: str
    replicas: int
    node: str | None = None
    """The only node on which the service may run."""
    has_health_check: bool = False
    order: Literal["stop-first", "start-first"] = "stop-first"


class Step(msgspec.Struct, frozen=True):
    """The forced update of a service, or the beginning or end of a node's fault."""

    time: int
    action: Literal["update", "crash", "boot", "partition", "heal"]
    target: str


class Case(msgspec.Struct, frozen=True):
    """An experiment."""

    description: str
    services: tuple[Service, ...]
    steps: tuple[Step, ...]
    until: int
    """The time at which the flows stop sending."""
    managers: Literal[1, 3] = 1
    caller: str = "m1"
    """A node without faults, at which each service has a flow of every kind."""
    other_flows: tuple[Flow, ...] = ()

    @property
    def nodes(self) -> tuple[str, ...]:
        return ("m1", "w1", "w2") if self.managers == 1 else ("m1", "m2", "m3")

    @property
    def flows(self) -> tuple[Flow, ...]:
        flows = (
            flow
            for service in self.services
            for flow in (
                Flow(service.name, "vip", "new", self.caller),
                Flow(service.name, "vip", "once", self.caller),
                Flow(service.name, "vip", "kept", self.caller),
                Flow(service.name, "vip", "pool", self.caller),
                Flow(service.name, "mesh", "new", self.caller),
                Flow(service.name, "mesh", "kept", self.caller),
            )
        )
        return (*flows, *self.other_flows)

    @property
    def slots(self) -> range:
        """The slots in which each flow sends one request. Slot `n` begins at time `n / RATE`."""
        return range(-LEAD_IN * RATE, self.until * RATE)


_WEB = Service("web", replicas=2)
_DB = Service("db", replicas=1, node="w2")
_THROUGH_W2 = (Flow("web", "mesh", "new", "w2"), Flow("web", "mesh", "kept", "w2"))
_W2 = "w2 runs one of the two replicas of `web`, and is the only node on which `db` may run."

CASES = {
    "short-partition": Case(
        f"{_W2} It is cut off from the other nodes for 9 s.",
        services=(_DB, _WEB),
        steps=(Step(0, "partition", "w2"), Step(9, "heal", "w2")),
        until=50,
        other_flows=_THROUGH_W2,
    ),
    "power-loss": Case(
        f"{_W2} It loses its power, and boots 60 s later.",
        services=(_DB, _WEB),
        steps=(Step(0, "crash", "w2"), Step(60, "boot", "w2")),
        until=80,
        other_flows=_THROUGH_W2,
    ),
    "update-single": Case(
        "A `stop-first` update of one replica with a health check.",
        services=(Service("db", replicas=1, node="w2", has_health_check=True),),
        steps=(Step(0, "update", "db"),),
        until=15,
    ),
    "long-partition": Case(
        f"{_W2} It is cut off from the other nodes for 45 s.",
        services=(_DB, _WEB),
        steps=(Step(0, "partition", "w2"), Step(45, "heal", "w2")),
        until=70,
        other_flows=_THROUGH_W2,
    ),
    "update-stop-first": Case(
        "A `stop-first` update of two replicas without a health check.",
        services=(_WEB,),
        steps=(Step(0, "update", "web"),),
        until=15,
    ),
    "update-start-first": Case(
        "A `start-first` update of two replicas with a health check.",
        services=(Service("web", replicas=2, has_health_check=True, order="start-first"),),
        steps=(Step(0, "update", "web"),),
        until=20,
    ),
    "leader-loss": Case(
        "Three managers run one replica each. The leader, m1, loses its power.",
        services=(Service("web", replicas=3),),
        steps=(Step(0, "crash", "m1"),),
        until=60,
        managers=3,
        caller="m2",
        other_flows=(Flow("web", "mesh", "new", "m1"),),
    ),
}
"""The cases in the order of recording. The last one leaves the swarm unusable for the others."""


class Request(msgspec.Struct, frozen=True, array_like=True):
    """A request as its client saw it."""

    sent: float
    duration: float
    outcome: Outcome


class Run(msgspec.Struct, frozen=True):
    """One run of a case."""

    requests: dict[str, tuple[Request, ...]]
    """The requests of each flow, by the flow's name, in the order of sending."""
    step_times: tuple[float, ...]
    """The time at which each step was complete."""


def load(name: str) -> mesh_cases.Recording[Run]:
    """Read the recording of a case."""
    return msgspec.json.decode(mesh_cases.read_json(name), type=mesh_cases.Recording[Run])
