"""The client of a flow in a live run: it chooses a host, whose guest agent sends the request.

    ingress, host   from outside the entry node, to its published port (`guest/outside.py`)
    vip, dnsrr      from a container on the service's network, by that container's resolver

Invariant: a request that simswarm itself has delayed too long ends with `NOT_MEASURED`.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from http import HTTPStatus
from typing import Any, NamedTuple

from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model.traffic import Flow
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.model.objects import TaskState
from simswarm.worlds.live.guest.orders import RequestResult, SendRequest
from simswarm.worlds.live.guest.requests import LONGEST_DELAY, TOO_SLOW
from simswarm.worlds.live.stand_in import messages
from simswarm.worlds.sim.traffic.balancer import Balancer
from simswarm.worlds.sim.traffic.requests import (
    ALL_DROPPED,
    BY_PORT,
    NO_ENTRY,
    REFUSED,
    SERVER_ERROR,
    Break,
    Outcome,
    Request,
    Route,
)

NOT_MEASURED = "not measured"
"""The error of a request that neither failed nor succeeded; `Outcome.cause` has the reason."""


class Entry(NamedTuple):
    """The place from which a request is sent."""

    node: str
    task: str = ""
    """The id of the task whose container sends it; empty: it comes from outside the node."""


class Upstream(NamedTuple):
    """The service to which a proxy passes a request."""

    service: str
    port: int


@dataclass(eq=False, repr=False)
class LiveClient:
    """The client of one flow."""

    world: RealTimeWorld[Any]
    view: ClusterView
    name: str
    flow: Flow
    entropy: Entropy
    find_upstream: Callable[[], Upstream]
    on_break: Callable[[Break], None] | None
    """None: each request has a new connection."""
    balancer: Balancer | None = None
    """None: the client knows which nodes are up."""
    _kept: dict[tuple[str, Entry], None] = field(default_factory=dict)
    """The service and the entry of each connection that is kept."""
    _losses: dict[str, int] = field(default_factory=dict)
    """By node: the number of connections that were given up because it went down."""

    def send(self, request: Request, on_outcome: Callable[[Outcome], None]) -> None:
        """Send a request, and report its outcome."""
        self._drop_connections_of_lost_nodes()
        self.expect(request)
        if self.balancer is not None:
            node = self.balancer.choose()
            entries = [Entry(node)] if node else []
        else:
            entries = self.live_entries(request)
        if entries:
            self._send(request, self.entropy.choice(entries), on_outcome, self.on_break is not None)
        else:
            cause = NO_ENTRY if self.balancer is None else ALL_DROPPED
            on_outcome(self._failure(Outcome(error=NO_ENTRY, cause=cause), request.service))

    def probe(self, request: Request, entry: Entry, on_outcome: Callable[[Outcome], None]) -> None:
        """Send a request from one entry, on a connection of its own."""
        self._send(request, entry, on_outcome, False)

    def expect(self, request: Request) -> None:
        """Let the load balancer in front begin to check the nodes for requests like this one."""
        if self.balancer is not None:
            self.balancer.add(self._nodes(request))

    def misjudged_node(self, request: Request) -> str:
        """Return a node that the load balancer has yet to drop or take back; empty if none."""
        if self.balancer is None:
            return ""
        return self.balancer.misjudged_node(partial(self.should_accept, request))

    def check(
        self, request: Request, node: str, timeout: Duration, on_result: Callable[[bool], None]
    ) -> None:
        """Open a connection to a node's port, and report True if it is accepted in time."""

        def report(result: RequestResult) -> None:
            if not result.unmeasured:
                on_result(not result.error)

        if request.port:
            self._ask(node, SendRequest(self._address(node), request.port, timeout), report)
        else:
            on_result(False)

    # ── entries ──────────────────────────────────────────────────────────────────────────────

    def _nodes(self, request: Request) -> Sequence[str]:
        return self.view.nodes if request.nodes is None else request.nodes

    def _is_up(self, node: str) -> bool:
        host = self.world.hosts[node]
        return host.up and not host.paused and self.view.truth.is_up(node)

    def live_entries(self, request: Request) -> list[Entry]:
        """Return an entry for each node that is up and can send a request."""
        nodes = list(filter(self._is_up, self._nodes(request)))
        if request.via in BY_PORT:
            return [Entry(node) for node in nodes]
        senders = {entry.node: entry for _, entry in sorted(self._senders(request), reverse=True)}
        return [senders[node] for node in nodes if node in senders]

    def _senders(self, request: Request) -> Iterator[tuple[tuple[bool, bool], Entry]]:
        """Yield the containers that can send a request; those that will last longer rank first."""
        known, source = self.view.committed.services_by_name, self.flow.source
        is_service = source in known and source not in self.view.nodes
        called = self.view.committed.services_named(request.service, request.networks)
        for one in self.view.truth.containers.values():
            task = known[one.service].tasks.get(one.task) if one.service in known else None
            if task is None or (is_service and one.service != source):
                continue
            if any(network.network_id in request.networks for network in task.networks):
                is_stopping = task.desired_state > TaskState.RUNNING
                yield (is_stopping, one.service in called), Entry(one.node, one.task)

    def should_accept(self, request: Request, node: str) -> bool:
        """True if a node should accept connections on a published port, by the containers."""
        truth = self.view.truth
        if not request.port or not self._is_up(node) or node in truth.left:
            return False
        if request.via == "ingress":
            return truth.answering[request.service] > 0
        containers = truth.containers.values()
        return any(
            one.listening and (one.service, one.node) == (request.service, node)
            for one in containers
        )

    def _drop_connections_of_lost_nodes(self) -> None:
        """Drop the connections over nodes to which this client will send nothing more."""
        if self.on_break is None or self.balancer is not None:
            return
        for service, entry in list(self._kept):
            if entry.node in self.view.truth.down:
                del self._kept[service, entry]
                self._losses[entry.node] = self._losses.get(entry.node, 0) + 1
                self.on_break(Break(service, entry.node, Route(), f"{entry.node} went down"))

    # ── one request ──────────────────────────────────────────────────────────────────────────

    def _address(self, node: str) -> str:
        assert self.world.fleet is not None, "only hosts send requests"
        return self.world.fleet.hosts[node].address

    def _ask(
        self, node: str, order: SendRequest, on_result: Callable[[RequestResult], None]
    ) -> None:
        assert self.world.fleet is not None, "only hosts send requests"
        self.world.when_done(self.world.fleet.hosts[node].ask(order, RequestResult), on_result)

    def _send(
        self, request: Request, entry: Entry, on_outcome: Callable[[Outcome], None], keeps: bool
    ) -> None:
        due = self.world.now
        if time.monotonic_ns() - due > LONGEST_DELAY:
            on_outcome(Outcome(entry.node, error=NOT_MEASURED, cause=TOO_SLOW))
            return
        if not request.port:
            cause = f"{request.service} doesn't publish this port"
            on_outcome(Outcome(entry.node, error=REFUSED, cause=cause, callee=request.service))
            return
        upstream = self.find_upstream() if request.upstream else None
        key = (self.name, request.service, *entry, self._losses.get(entry.node, 0))
        order = SendRequest(
            request.dns_name if entry.task else self._address(entry.node),
            request.port,
            self.flow.timeout,
            self._head(request, upstream, keeps=keeps),
            entry.task,
            keep=repr(key) if keeps else "",
        )

        def on_result(result: RequestResult) -> None:
            if keeps:
                self._follow_connection(request, entry, result)
            if reason := self._why_unmeasured(entry.node, due, result, upstream):
                on_outcome(Outcome(entry.node, error=NOT_MEASURED, cause=reason))
            else:
                on_outcome(self._outcome(request, entry, result))

        self._ask(entry.node, order, on_result)

    def _follow_connection(self, request: Request, entry: Entry, result: RequestResult) -> None:
        assert self.on_break is not None, "it keeps connections"
        if result.broken and not result.unmeasured:
            self.on_break(Break(request.service, entry.node, Route(), result.broken))
        if result.is_kept:
            self._kept[request.service, entry] = None
        else:
            self._kept.pop((request.service, entry), None)

    def _why_unmeasured(
        self, node: str, due: Instant, result: RequestResult, upstream: Upstream | None
    ) -> str:
        assert self.world.fleet is not None, "only hosts send requests"
        sent = self.world.fleet.hosts[node].machine.clock.from_monotonic(result.sent)
        if sent - due > LONGEST_DELAY:
            return TOO_SLOW
        is_refused = HTTPStatus.BAD_REQUEST <= result.status < HTTPStatus.INTERNAL_SERVER_ERROR
        if upstream is not None and is_refused:
            return f"the proxy answered with status {result.status}, so it may have no such route"
        return result.unmeasured

    def _outcome(self, request: Request, entry: Entry, result: RequestResult) -> Outcome:
        route = Route(request.dns_name, address=result.address) if entry.task else Route()
        outcome = Outcome(entry.node, route, result.error, result.latency, age=result.age)
        if not result.error:
            # Only the proxy knows which of a selector's services has answered.
            callee = result.upstream or (request.upstream if self.flow.service is None else "")
            return outcome._replace(calls=(Outcome(callee=callee),))
        if result.error != SERVER_ERROR:
            cause = "" if self._is_up(entry.node) else f"{entry.node} is down"
            return self._failure(outcome._replace(cause=cause), request.service)
        try:
            found = messages.Cause(**json.loads(result.cause))
        except (TypeError, ValueError):
            cause = f"{request.service} answered with status {result.status}"
            return self._failure(outcome._replace(cause=cause), request.service)
        cause = found.detail or f"the call of {found.caller} to {found.callee}: {found.error}"
        return self._failure(outcome._replace(cause=cause, caller=found.caller), found.callee)

    def _failure(self, outcome: Outcome, name: str) -> Outcome:
        """Add the service that a failed request or call was for, and whether that is down."""
        committed = self.view.committed
        if name not in committed.services_by_name:
            name = next(iter(committed.services_named(name, None)), name)
        is_down = name in committed.services_by_name and not self.view.truth.answering[name]
        return outcome._replace(callee=name, is_callee_down=is_down)

    def _head(self, request: Request, upstream: Upstream | None, *, keeps: bool) -> str:
        """Return the text of a request. Only the stand-in knows `size` and simswarm's headers."""
        headers = {
            "host": request.service if upstream is None else upstream.service,
            "connection": "keep-alive" if keeps else "close",
            messages.TIMEOUT: f"{self.flow.timeout / SECOND:.3f}",
        }
        if upstream is not None:
            headers[messages.TO] = f"{request.upstream}:{upstream.port}"
        if request.via not in BY_PORT:
            headers[messages.NAME] = request.dns_name
        query = "" if self.flow.size == messages.DEFAULT_SIZE else f"?size={self.flow.size}"
        return messages.encoded(f"GET /{query} HTTP/1.1", headers).decode("latin-1")
