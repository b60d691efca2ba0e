"""A test harness for the control API, without Raft or a network."""

from __future__ import annotations

from simswarm.swarm.base.effects import Identity
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Now
from simswarm.swarm.manager.controlapi.api import ControlApi
from simswarm.swarm.manager.routing import CallerRef
from simswarm.swarm.model.networks import NetworkSpec
from simswarm.swarm.model.objects import Network, Service
from simswarm.swarm.model.versions import get_version_rules
from simswarm.swarm.store import Put, Store, by_name


class ControlApiHarness:
    """A control API on a store whose proposals commit at once."""

    def __init__(self, engine: str = "20.10") -> None:
        self.index = 1
        self.responses: list = []
        self.store = Store(self, lambda: Now(0, 5))
        self.api = ControlApi(self.store, Entropy(1), self, self, get_version_rules(engine))
        ingress = Network("ingress", NetworkSpec("ingress", ingress=True))
        self.store.apply([Put(ingress)], self.index)

    def can_propose(self) -> bool:
        return True

    def commit_index(self) -> int:
        return self.index

    def propose(self, name, changes) -> None:
        self.index += 1
        self.store.apply(changes, self.index)
        self.store.finish()

    def respond(self, ticket, result) -> None:
        self.responses.append(result)

    def manager_statuses(self):
        return ()

    def find_raft_member(self, node):
        return None

    def can_remove(self, member):
        return False

    def request(self, request):
        self.api.handle(CallerRef(1), Identity("client"), request)
        return self.responses.pop()

    def find_service(self, name: str) -> Service | None:
        found = [s for s in self.store.find(Service, by_name(name)) if s.spec.name == name]
        return found[0] if found else None
