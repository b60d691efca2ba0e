"""Defines the interfaces for testing unmodified programs on simulated operating systems."""

from __future__ import annotations

from collections import Counter
from contextlib import AbstractContextManager
from typing import NamedTuple, Protocol, TypeAlias, runtime_checkable

from simswarm.hunt.raft.plan import Plan
from simswarm.lab.arguments import LabError
from simswarm.lab.assumptions import Assumes, Clients
from simswarm.lab.vocabulary import MakeNode, Node, Setup
from simswarm.worlds.sim.world import SimulatedWorld

MAX_ELECTION_TIMEOUT = 400
"""The default upper bound of a node's election timeout, in milliseconds."""


class NotSimulated(LabError):
    """The error raised when a program uses a feature that the lab doesn't simulate, such as TLS."""


class Defaults(NamedTuple):
    """The default fault model, client workload and election timeout for a type of node."""

    assumes: Assumes = Assumes()
    clients: Clients = Clients()
    max_election_timeout: int = MAX_ELECTION_TIMEOUT


class HostedNode(Node, Protocol):
    """A running instance of a program. Its messages are network packets, sent as datagrams."""

    log_lines: list[str]
    """The program's output in the last step."""


class Group(Protocol):
    """The interface of the simulated machines that host a program's members during one run."""

    exceptions: Counter[tuple[str, str]]
    """Counts of the exceptions that were logged or terminated a thread or task, newest last."""
    shared_packages: tuple[str, ...]
    """The program's packages that all members share instead of importing their own copies."""
    failed_requests: dict[str, str]
    """For each member, the last error response or exception with which a request has ended."""
    changed_variable: str
    """The name of a modified variable that members or boots share, or an empty string."""
    suspect_variables: set[str]
    """Shared variables that were modified indirectly, for example through `globals()`."""

    def boot(self, setup: Setup) -> HostedNode: ...
    def has_data(self, packet: bytes) -> bool: ...
    def manage_lifetime(self) -> AbstractContextManager[None]: ...


@runtime_checkable
class HostedProgram(Protocol):
    """The interface of a program that runs on a simulated operating system.

    Subclasses of `lab.Process` and the result of `lab.maelstrom` implement this interface.
    """

    @property
    def lab_defaults(self) -> Defaults: ...
    def lab_group(self, world: SimulatedWorld, plan: Plan) -> Group: ...


NodeKind: TypeAlias = MakeNode | HostedProgram
"""Any kind of node that the lab can test."""


def get_defaults(node: NodeKind) -> Defaults:
    """Return the default fault model, client workload and election timeout for a node."""
    return node.lab_defaults if isinstance(node, HostedProgram) else Defaults()
