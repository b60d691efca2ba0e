"""A manager's control API on a store that commits at once, without Raft."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.base.effects import Identity
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.manager.ca.external_ca import ExternalCAClient
from simswarm.swarm.manager.controlapi.api import ControlApi
from simswarm.swarm.manager.dispatcher.logbroker import LogBroker
from simswarm.swarm.manager.routing import CallerRef
from simswarm.swarm.model.config import Member
from simswarm.swarm.model.objects import Node
from simswarm.swarm.model.versions import Rules
from simswarm.swarm.wire import control
from tools.components.bench import Bench

_CLIENT = Identity("client")


class Manager:
    """A manager that responds synchronously. `members` names the members of the Raft group."""

    def __init__(self, members: Sequence[str] = ()) -> None:
        self.bench = Bench()
        self.bench.load()  # an object of version 0 couldn't be updated
        self._members = {name: Member(at, name, name) for at, name in enumerate(members, 1)}
        self._api = ControlApi(self.bench.store, self.bench.entropy, self, self, Rules())
        self._answered: list[control.Result] = []

    def ask(self, request: control.Request) -> control.Result:
        """Make a request and return its result."""
        self._api.handle(CallerRef(1), _CLIENT, request)
        return self._answered.pop()

    def respond(self, caller: CallerRef, result: control.Result) -> None:
        self._answered.append(result)

    def send_part(self, caller: CallerRef, part: control.Result) -> None:
        raise AssertionError(part)

    @property
    def log_broker(self) -> LogBroker:
        raise Unavailable("nothing runs here")

    @property
    def external_cas(self) -> ExternalCAClient:
        raise Unavailable("nobody signs outside")

    def manager_statuses(self) -> tuple[control.ManagerStatus, ...]:
        return tuple(
            control.ManagerStatus(name, member.raft_id, name, member.raft_id == 1, True)
            for name, member in self._members.items()
        )

    def find_raft_member(self, node: Node) -> Member | None:
        return self._members.get(node.name)

    def can_remove(self, member: Member) -> bool:
        return len(self._members) > 2
