"""A leading manager without Raft, for fuzzing its control API and control loops."""

from __future__ import annotations

from simswarm.swarm.base.effects import Identity
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.allocator.allocator import Allocator
from simswarm.swarm.manager.ca.bootstrap import create_default_networks
from simswarm.swarm.manager.controlapi.api import ControlApi
from simswarm.swarm.manager.dispatcher.logbroker import LogBroker
from simswarm.swarm.manager.dispatcher.sessions import Sessions
from simswarm.swarm.manager.orchestrator.enforcers import ConstraintEnforcer
from simswarm.swarm.manager.orchestrator.global_services import GlobalOrchestrator
from simswarm.swarm.manager.orchestrator.jobs import JobsOrchestrator
from simswarm.swarm.manager.orchestrator.reaper import TaskReaper
from simswarm.swarm.manager.orchestrator.replicated import ReplicatedOrchestrator
from simswarm.swarm.manager.routing import CallerRef
from simswarm.swarm.manager.scheduler.scheduler import Scheduler
from simswarm.swarm.model.objects import Node, NodeDescription, NodeState, NodeStatus, Service
from simswarm.swarm.model.specs import NodeRole, NodeSpec, Replicated, ReplicatedJob
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.control import CallFailed, GetInfo, Info, LocalRequest, Request, Result
from simswarm.swarm.wire.logs import SubscribeLogs
from tools.components.bench import Bench, cluster

MAX_PLACED_TASKS = 50
"""Of one service; where more are asked for, the loops are not run: they would take for ever."""


class Leader:
    """Leads a swarm of two nodes."""

    def __init__(self) -> None:
        self.bench = Bench()
        store, out, entropy = self.bench.store, self.bench.out, self.bench.entropy
        self.bench.change(create_default_networks(entropy))
        ready = NodeStatus(NodeState.READY, address="10.0.0.1")
        for name, role in (("m1", NodeRole.MANAGER), ("w1", NodeRole.WORKER)):
            described = NodeDescription(hostname=name)
            node = Node(f"id-{name}", NodeSpec(role=role), description=described, status=ready)
            self.bench.load(replace(node, role=role))
        self.bench.load(cluster())
        self._begun = store.index
        self._answered: list[Result] = []
        self._has_ended = False
        self.log_broker = LogBroker(store, out, Sessions(out, entropy, 1))
        self._api = ControlApi(store, entropy, self, self)
        lead = self.bench.lead()
        self._loops = (
            Allocator(lead),
            Scheduler(lead),
            ReplicatedOrchestrator(lead),
            JobsOrchestrator(lead),
            GlobalOrchestrator(lead),
            TaskReaper(lead),
            ConstraintEnforcer(lead),
        )

    def respond(self, caller: CallerRef, result: Result) -> None:
        """The API answers, once."""
        assert not self._has_ended
        self._has_ended = True
        self._answered.append(result)

    def send_part(self, caller: CallerRef, part: Result) -> None:
        """There is more to come."""
        assert not self._has_ended
        self._answered.append(part)

    def manager_statuses(self) -> tuple[()]:
        """There is no Raft group."""
        return ()

    def find_raft_member(self, node: Node) -> None:
        """Nor has it members."""

    def ask(self, request: Request | LocalRequest) -> tuple[Result, ...]:
        """One request and its answer, which can be sent; logs have one in several parts."""
        if isinstance(request, GetInfo):
            return (Info("id-m1", "m1", True),)
        if isinstance(request, LocalRequest):
            return (CallFailed("unavailable", "no node is here"),)
        self._answered, self._has_ended = [], False
        self._api.handle(CallerRef(1), Identity("client"), request)
        follows = isinstance(request, SubscribeLogs) and request.options.follow
        assert self._has_ended or follows, "every request has an answer"
        self._api.forget(CallerRef(1))
        for result in self._answered:
            frame = codec.encode(result)
            assert codec.encode(codec.decode(frame)) == frame, "what is sent is what arrives"
        return tuple(self._answered)

    def services(self) -> list[Service]:
        """Those that there are."""
        return self.bench.store.find(Service)

    def carry_out(self) -> None:
        """Let the loops do what was accepted, if anything was."""
        if self.bench.store.index > self._begun and all(map(_is_small, self.services())):
            self.bench.start(*self._loops)
            self.bench.run(seconds=10)
            self.bench.stop()


def _is_small(service: Service) -> bool:
    match service.spec.mode:
        case Replicated(replicas):
            return replicas <= MAX_PLACED_TASKS
        case ReplicatedJob(at_once, total):
            return max(at_once, total) <= MAX_PLACED_TASKS
    return True
