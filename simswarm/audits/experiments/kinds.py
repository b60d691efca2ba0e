"""Defines the kinds of fault injection experiments that an audit runs."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal, NamedTuple, TypeAlias

from simswarm.audits.experiments.probe import Probe
from simswarm.swarm.base.time import MINUTE, SECOND, Duration

REBOOT: Duration = MINUTE
"""The time for which a node is offline during rolling maintenance."""
PARTITION_TIME: Duration = 3 * MINUTE
"""The duration of a partition. It covers an election, the node's timeout and a task's start."""
BROKEN_RELEASE_LIFETIME: Duration = 15 * SECOND
"""The time after which a container of a broken release exits. It never accepts connections."""


@dataclass(frozen=True)
class Baseline:
    """The control experiment: the stack is deployed, and no fault is injected."""


class Domain(NamedTuple):
    """A failure domain: a zone or rack whose nodes can fail together."""

    kind: Literal["zone", "rack"]
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


@dataclass(frozen=True)
class Crash:
    """An experiment in which nodes lose power and stay down."""

    nodes: tuple[str, ...]
    domain: Domain | None = None
    """The zone or rack that fails, or None for a single node."""
    colocated: tuple[str, ...] = ()
    """The services that are moved to these nodes before the crash, as a worst-case placement."""
    is_after_patch: bool = False
    seed: int = 1

    @property
    def description(self) -> str:
        """The name of the failing node or failure domain, for messages."""
        return str(self.domain or self.nodes[0])


@dataclass(frozen=True)
class Patch:
    """A rolling maintenance experiment: each node in turn is drained and rebooted."""

    restarted: tuple[str, ...] = ()
    """The services that would block the maintenance. They run with the restart condition `any`, and
    are not observed.
    """


@dataclass(frozen=True)
class Release:
    """An experiment in which a service is updated to a good, broken or slow-starting image."""

    service: str
    kind: Literal["good", "broken", "slow", "relocated", "one-node"]
    """`relocated` is a good release in which the scheduler has to choose other nodes. It shows what
    can happen to local data, whichever node the scheduler happens to prefer. Temporary obstacles
    don't pin a task, so absent nodes are back, and unrelated services take up no room.
    `one-node` is a good release on a swarm of one node, instead of the assumed cluster.
    """
    listen: Duration | None = None
    """The start-up time of the new image, or None to keep that of the old image."""


@dataclass(frozen=True)
class TaskExit:
    """An experiment in which one replica of a service exits, once or repeatedly.

    Repeated exits are further apart than the restart policy's `window`.
    """

    service: str
    code: int = 0
    times: int = 1


@dataclass(frozen=True)
class Partition:
    """An experiment in which a node is cut off from the swarm while it runs a task of a service."""

    service: str
    node: str


@dataclass(frozen=True)
class MemoryTest:
    """An experiment that is repeated with the declared memory usage of the containers."""

    fault: Baseline | Crash | Patch | Release = Baseline()


@dataclass(frozen=True)
class Deploy:
    """An experiment in which a newer version of the stack is deployed; see `transition.py`."""


Experiment: TypeAlias = (
    Baseline | Crash | Deploy | Partition | Patch | Release | TaskExit | MemoryTest | Probe
)


def describe_experiment(experiment: Experiment) -> str:
    """Return the name of an experiment for a report, such as `a broken release of web`."""
    match experiment:
        case Baseline():
            return "the start of the stack"
        case Crash(is_after_patch=is_after_patch):
            return (
                "the failure of "
                f"{experiment.description}{' after maintenance' if is_after_patch else ''}"
            )
        case Deploy():
            return "the deploy over the old stack"
        case Patch(restarted):
            assumption = f" with {', '.join(restarted)} restarted" if restarted else ""
            return f"rolling maintenance{assumption}"
        case Release(service, "relocated"):
            return f"a release that moves {service} to another node"
        case Release(service, "one-node"):
            return f"a release of {service} on a swarm of one node"
        case Release(service, kind):
            return f"a {kind} release of {service}"
        case Partition(service):
            return f"a partition of the node of {service}"
        case TaskExit(service, code):
            return f"an exit of {service} with code {code}"
        case MemoryTest(fault):
            return f"the memory usage at {describe_experiment(fault)}"
        case Probe():
            return experiment.description
