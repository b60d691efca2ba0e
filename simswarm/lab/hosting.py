"""The interface between the lab and programs on simulated operating systems (`process/`)."""

from __future__ import annotations

from collections import Counter
from contextlib import AbstractContextManager
from typing import NamedTuple, Protocol, TypeAlias, runtime_checkable

from simswarm.hunt.raft.plan import Plan
from simswarm.lab.assumptions import Assumes, Clients
from simswarm.lab.vocabulary import MakeNode, Node, Setup
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.worlds.sim.world import World

MAX_ELECTION_TIMEOUT = 400
"""Milliseconds."""


class NotSimulated(InvalidSpec):
    """A program uses something that the lab doesn't simulate, so it gets no verdict."""


class Defaults(NamedTuple):
    """The settings of a hunt that names none."""

    assumes: Assumes = Assumes()
    clients: Clients = Clients()
    max_election_timeout: int = MAX_ELECTION_TIMEOUT


class HostedNode(Node, Protocol):
    """One boot of a program. Its messages are packets, and travel as datagrams."""

    log_lines: list[str]
    """The program's output in the last step."""


class Group(Protocol):
    """The members of one run."""

    exceptions: Counter[str]
    """Exceptions that were logged, or have ended only a thread or a task; the newest is last."""
    shared_packages: tuple[str, ...]
    """Packages of the program of which all members have the same copy."""
    failed_requests: dict[str, str]
    """For each member, the last error response or exception with which a request has ended."""
    changed_variable: str
    """A variable that several members or boots have shared, and that has changed; or empty."""
    suspect_variables: set[str]
    """Shared variables that have changed although the code doesn't name them."""

    def boot(self, setup: Setup) -> HostedNode: ...
    def has_data(self, packet: bytes) -> bool: ...
    def running(self) -> AbstractContextManager[None]: ...


@runtime_checkable
class Hosted(Protocol):
    """A subclass of `lab.Process`, or the result of `lab.maelstrom`."""

    @property
    def lab_defaults(self) -> Defaults: ...
    def lab_group(self, world: World, plan: Plan) -> Group: ...


NodeKind: TypeAlias = MakeNode | Hosted
"""Everything that the lab can test."""


def defaults_of(node: NodeKind) -> Defaults:
    """Return the settings that suit a kind of node."""
    return node.lab_defaults if isinstance(node, Hosted) else Defaults()
