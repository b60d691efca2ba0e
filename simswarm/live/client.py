"""Send the requests of a traffic flow in a live run, through the guest agent of a host.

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
from typing import NamedTuple

from simswarm.live.hosts.fleet import Fleet
from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model.traffic import Flow
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import TaskState
from simswarm.worlds.live.guest.commands import RequestResult, SendRequest
from simswarm.worlds.live.guest.requests import LONGEST_DELAY, TOO_SLOW
from simswarm.worlds.live.stub import messages
from simswarm.worlds.sim.traffic.balancer import Balancer
from simswarm.worlds.sim.traffic.requests import (
    ALL_DROPPED,
    BY_PORT,
    NO_ENTRY,
    REFUSED,
    SERVER_ERROR,
    TIMED_OUT,
    BrokenConnection,
    Request,
    RequestOutcome,
    Route,
)

NOT_MEASURED = "not measured"
"""The error value for a request that couldn't be measured; its outcome's `cause` says why."""


class Entry(NamedTuple):
    """The origin of a request: a node, and optionally a container on that node."""

    node: str
    task: str = ""
    """The id of the sending task; empty if the request comes from outside the node."""


class Upstream(NamedTuple):
    """The service to which a proxy passes a request."""

    service: str
    port: int


@dataclass(eq=False, repr=False)
class LiveClient:
    """The client that sends the requests of one traffic flow in a live run."""

    world: RealTimeWorld
    fleet: Fleet
    view: ClusterView
    name: str
    flow: Flow
    entropy: Entropy
    find_upstream: Callable[[], Upstream]
    on_break: Callable[[BrokenConnection], None] | None
    """Callback for a broken persistent connection, or None if each request opens a new connection.
    """
    balancer: Balancer | None = None
    """The external load balancer; if None, the client itself picks a node that is up."""
    _persistent: dict[tuple[str, Entry], None] = field(default_factory=dict)
    """The service and entry point of each persistent connection."""
    _losses: dict[str, int] = field(default_factory=dict)
    """The number of connections that were dropped because a node went down, by node."""

    def send(self, request: Request, on_outcome: Callable[[RequestOutcome], None]) -> None:
        """Send a request, and report its outcome."""
        self._drop_connections_of_lost_nodes()
        self.expect(request)
        if self.balancer is not None:
            node = self.balancer.choose()
            entries = [Entry(node)] if node else []
        else:
            entries = self.list_entry_points(request)
        if entries:
            self._send_request(
                request, self.entropy.choice(entries), on_outcome, self.on_break is not None
            )
        else:
            outcome = RequestOutcome(error=NO_ENTRY, cause=NO_ENTRY)
            if self.balancer is not None:
                outcome = replace(outcome, cause=ALL_DROPPED, culprit="balancer")
            on_outcome(self._add_failure_details(outcome, request.service))

    def probe(
        self, request: Request, entry: Entry, on_outcome: Callable[[RequestOutcome], None]
    ) -> None:
        """Send a request from the given entry point, on a new connection."""
        self._send_request(request, entry, on_outcome, False)

    def expect(self, request: Request) -> None:
        """Make the external load balancer start health checks of the nodes for this request."""
        if self.balancer is not None:
            self.balancer.add(self._get_candidate_nodes(request))

    def find_stale_backend(self, request: Request) -> str:
        """Return a node whose status in the load balancer is stale, or "" if there is none."""
        if self.balancer is None:
            return ""
        return self.balancer.find_stale_backend(partial(self.should_accept_connections, request))

    def check(
        self, request: Request, node: str, timeout: Duration, on_result: Callable[[bool], None]
    ) -> None:
        """Open a connection to a node's port, and report True if it is accepted in time."""

        def report(result: RequestResult) -> None:
            if not result.unmeasured:
                on_result(not result.error)

        if request.port:
            self._send_to_guest_agent(
                node, SendRequest(self._get_host_address(node), request.port, timeout), report
            )
        else:
            on_result(False)

    # ── entries ──────────────────────────────────────────────────────────────────────────────

    def _get_candidate_nodes(self, request: Request) -> Sequence[str]:
        return self.view.nodes if request.nodes is None else request.nodes

    def _is_up(self, node: str) -> bool:
        return self.world.hosts[node].up and self.view.truth.is_up_or_paused(node)

    def list_entry_points(self, request: Request) -> list[Entry]:
        """Return the entry points from which the request can be sent, on nodes that are up."""
        nodes = list(filter(self._is_up, self._get_candidate_nodes(request)))
        if request.via in BY_PORT:
            return [Entry(node) for node in nodes]
        senders = {
            entry.node: entry
            for _, entry in sorted(self._list_sending_containers(request), reverse=True)
        }
        return [senders[node] for node in nodes if node in senders]

    def _list_sending_containers(
        self, request: Request
    ) -> Iterator[tuple[tuple[bool, bool], Entry]]:
        """Yield the containers that can send a request, ranked by expected remaining lifetime."""
        known = self.view.committed.services_by_name
        source = self.flow.source
        is_service = source in known and source not in self.view.nodes
        called = self.view.committed.resolve_dns_name(request.service, request.networks)
        for container in self.view.truth.containers.values():
            task = (
                known[container.service].tasks.get(container.task)
                if container.service in known
                else None
            )
            if task is None or (is_service and container.service != source):
                continue
            if any(network.network_id in request.networks for network in task.networks):
                is_stopping = task.desired_state > TaskState.RUNNING
                yield (
                    (is_stopping, container.service in called),
                    Entry(container.node, container.task),
                )

    def should_accept_connections(self, request: Request, node: str) -> bool:
        """Return True if a node should accept connections on the request's published port.

        The answer is derived from the containers that are currently running.
        """
        truth = self.view.truth
        if not request.port or not self._is_up(node) or node in truth.left:
            return False
        if request.via == "ingress":
            return truth.serving[request.service] > 0
        containers = truth.containers.values()
        return any(
            container.listening and (container.service, container.node) == (request.service, node)
            for container in containers
        )

    def _drop_connections_of_lost_nodes(self) -> None:
        """Drop the persistent connections through nodes that are down."""
        if self.on_break is None or self.balancer is not None:
            return
        for service, entry in list(self._persistent):
            if entry.node in self.view.truth.down:
                del self._persistent[service, entry]
                self._losses[entry.node] = self._losses.get(entry.node, 0) + 1
                self.on_break(
                    BrokenConnection(service, entry.node, Route(), f"{entry.node} went down")
                )

    # ── one request ──────────────────────────────────────────────────────────────────────────

    def _get_host_address(self, node: str) -> str:
        return self.fleet.hosts[node].address

    def _send_to_guest_agent(
        self, node: str, command: SendRequest, on_result: Callable[[RequestResult], None]
    ) -> None:
        self.world.add_result_callback(
            self.fleet.hosts[node].ask(command, RequestResult), on_result
        )

    def _send_request(
        self,
        request: Request,
        entry: Entry,
        on_outcome: Callable[[RequestOutcome], None],
        is_persistent: bool,
    ) -> None:
        due = self.world.now
        if time.monotonic_ns() - due > LONGEST_DELAY:
            on_outcome(RequestOutcome(entry.node, error=NOT_MEASURED, cause=TOO_SLOW))
            return
        if not request.port:
            cause = f"{request.service} doesn't publish this port"
            on_outcome(
                RequestOutcome(entry.node, error=REFUSED, cause=cause, callee=request.service)
            )
            return
        upstream = self.find_upstream() if request.upstream else None
        key = (self.name, request.service, *entry, self._losses.get(entry.node, 0))
        command = SendRequest(
            request.dns_name if entry.task else self._get_host_address(entry.node),
            request.port,
            self.flow.timeout,
            self._build_request_head(request, upstream, is_persistent=is_persistent),
            entry.task,
            keep=repr(key) if is_persistent else "",
        )

        def on_result(result: RequestResult) -> None:
            if is_persistent:
                self._track_connection(request, entry, result)
            if reason := self._find_unmeasured_reason(entry.node, due, result, upstream):
                on_outcome(RequestOutcome(entry.node, error=NOT_MEASURED, cause=reason))
            else:
                on_outcome(self._build_outcome(request, entry, result))

        self._send_to_guest_agent(entry.node, command, on_result)

    def _track_connection(self, request: Request, entry: Entry, result: RequestResult) -> None:
        assert self.on_break is not None, "tracking a connection requires an on_break callback"
        if result.broken and not result.unmeasured:
            self.on_break(BrokenConnection(request.service, entry.node, Route(), result.broken))
        if result.is_kept:
            self._persistent[request.service, entry] = None
        else:
            self._persistent.pop((request.service, entry), None)

    def _find_unmeasured_reason(
        self, node: str, due: Instant, result: RequestResult, upstream: Upstream | None
    ) -> str:
        sent = self.fleet.hosts[node].machine.clock.convert_monotonic_time(result.sent)
        if sent - due > LONGEST_DELAY:
            return TOO_SLOW
        is_refused = HTTPStatus.BAD_REQUEST <= result.status < HTTPStatus.INTERNAL_SERVER_ERROR
        if upstream is not None and is_refused:
            return f"the proxy responded with status {result.status}, so it may have no such route"
        return result.unmeasured

    def _build_outcome(
        self, request: Request, entry: Entry, result: RequestResult
    ) -> RequestOutcome:
        route = Route(request.dns_name, address=result.address) if entry.task else Route()
        outcome = RequestOutcome(entry.node, route, result.error, result.latency, age=result.age)
        if not result.error:
            # Only the proxy knows which of a selector's services has responded.
            callee = result.upstream or (request.upstream if self.flow.service is None else "")
            return replace(outcome, calls=(RequestOutcome(callee=callee),))
        if result.error != SERVER_ERROR:
            cause = "" if self._is_up(entry.node) else f"{entry.node} is down"
            is_vague = result.error == TIMED_OUT and not cause
            failure = replace(outcome, cause=cause, may_hide_cause=is_vague)
            return self._add_failure_details(failure, request.service)
        try:
            found = messages.Cause(**json.loads(result.cause))
        except (TypeError, ValueError):
            cause = f"{request.service} responded with status {result.status}"
            failure = replace(outcome, cause=cause, may_hide_cause=True)
            return self._add_failure_details(failure, request.service)
        cause = found.detail or f"the call of {found.caller} to {found.callee}: {found.error}"
        is_vague = found.error in (TIMED_OUT, SERVER_ERROR) and not found.detail
        calls = (RequestOutcome(callee=found.upstream),)
        failure = replace(
            outcome, cause=cause, caller=found.caller, calls=calls, may_hide_cause=is_vague
        )
        return self._add_failure_details(failure, found.callee)

    def _add_failure_details(self, outcome: RequestOutcome, name: str) -> RequestOutcome:
        """Add to a failed request's outcome the target service and whether that service is down."""
        committed = self.view.committed
        if name not in committed.services_by_name:
            name = next(iter(committed.resolve_dns_name(name, None)), name)
        is_down = name in committed.services_by_name and not self.view.truth.serving[name]
        return replace(outcome, callee=name, is_callee_down=is_down)

    def _build_request_head(
        self, request: Request, upstream: Upstream | None, *, is_persistent: bool
    ) -> str:
        """Build the request line and the headers of an HTTP request.

        Only stub containers interpret `size` and simswarm's own headers.
        """
        headers = {
            "host": request.service if upstream is None else upstream.service,
            "connection": "keep-alive" if is_persistent else "close",
            messages.TIMEOUT: f"{self.flow.timeout / SECOND:.3f}",
        }
        if upstream is not None:
            headers[messages.TO] = f"{request.upstream}:{upstream.port}"
        if request.via not in BY_PORT:
            headers[messages.NAME] = request.dns_name
        query = "" if self.flow.size == messages.DEFAULT_SIZE else f"?size={self.flow.size}"
        return messages.encode_head(f"GET /{query} HTTP/1.1", headers).decode("latin-1")
