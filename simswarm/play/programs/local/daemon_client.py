"""Call the Engine API handlers of `simswarm.serve` in process, without a socket."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from urllib.parse import urlencode

import msgspec
from starlette.requests import Request
from starlette.responses import Response

from simswarm.docker.api.bodies import decode
from simswarm.docker.api.object_json import network_to_json
from simswarm.docker.api.versions import get_default_api
from simswarm.docker.flags import ParsedArguments
from simswarm.play.program import Invocation
from simswarm.serve.app import ROUTES, call_with_api_version
from simswarm.serve.daemons import LocalContainer
from simswarm.serve.endpoints.container_views import find_container
from simswarm.serve.endpoints.network_views import GATEWAY_BRIDGE, PREDEFINED, add_local_network
from simswarm.serve.request import ApiRequest
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import Instant


class _SimulatedTimeRequest(ApiRequest):
    """A request whose timestamps stay in simulated time, so that its response is reproducible."""

    def to_client_time(self, wall: Instant) -> Instant:
        return wall


class _WaitingRequest(_SimulatedTimeRequest):
    """A request that waits for a leader, even if it only reads and the clock is paused."""

    @property
    def may_take_time(self) -> bool:
        return True


class DaemonClient:
    """A client of the dockerd on which a command runs."""

    def __init__(self, invocation: Invocation, *, waits_for_leader: bool = False) -> None:
        self._request_type = _WaitingRequest if waits_for_leader else _SimulatedTimeRequest
        self._engines = invocation.playground.engines
        self._node = invocation.node
        self.request = self._build_request("GET /_ping", "", {}, None)
        """A request without parameters, for the functions of `serve` that aren't handlers."""
        _synchronize_local_networks(self.request)

    async def call(
        self,
        route: str,
        ref: str = "",
        query: Mapping[str, str] | None = None,
        body: JsonObject | None = None,
    ) -> Any:
        """Call a handler, and return its decoded response, or None if the response is empty.

        Args:
            route: A key of `ROUTES`, such as `GET /containers/{ref}/json`.
            ref: The name or id in the route's path.
            query: The query parameters.
            body: The JSON body.

        Raises:
            ApiError: The daemon has refused the request.
        """
        request = self._build_request(route, ref, query or {}, body)
        result = await call_with_api_version(ROUTES[route], request)
        content = result.body if isinstance(result, Response) else msgspec.json.encode(result)
        return msgspec.json.decode(content) if content else None

    def find_container(self, ref: str) -> LocalContainer:
        """Look up a container by name or id prefix, or raise `ApiError`."""
        return find_container(self.request, ref)

    def is_running(self, container: LocalContainer) -> bool:
        """Return True if a container is running, and its daemon hasn't crashed or lost it."""
        is_known = container.state.id in self.request.daemon.containers
        return container.state.running and is_known and self.request.host.node is not None

    def _build_request(
        self, route: str, ref: str, query: Mapping[str, str], body: JsonObject | None
    ) -> ApiRequest:
        method, pattern = route.split()
        path = pattern.replace("{ref:path}", "{ref}").replace("{ref}", ref)
        query_string = urlencode(query, errors="replace").encode()
        http = Request({"type": "http", "method": method, "query_string": query_string})
        engines = self._engines
        api = get_default_api(engines.hosts[self._node].config.description.engine_version)
        content = b"" if body is None else msgspec.json.encode(body)
        return self._request_type(http, engines.state, self._node, path, api, content, ref, engines)


def _synchronize_local_networks(request: ApiRequest) -> None:
    """Give the daemon the node-local networks, which `docker network` keeps in the simulation."""
    known = request.daemon.networks
    built_in = (*PREDEFINED, GATEWAY_BRIDGE)
    current = request.session.runner.state.get_local_networks(request.name)
    for id in [id for id, network in known.items() if network["Name"] not in built_in]:
        del known[id]
    for number, network in enumerate(current.values()):
        body = decode(network_to_json(network), "request.NetworkCreateRequest")
        if not network.subnets:  # The simulation allocates addresses only in swarm networks.
            body["IPAM"]["Config"] = [{"Subnet": f"192.168.{number % 256}.0/24"}]
        add_local_network(request, network.id, body)
        known[network.id]["Created"] = network.meta.created_at


def encode_filters(parsed: ParsedArguments, *extra_filters: tuple[str, str]) -> str:
    """Encode `--filter`, and further keys and values, as the query parameter `filters`."""
    values: dict[str, list[str]] = {}
    for key, value in (*parsed.filters, *extra_filters):
        values.setdefault(key, []).append(value)
    return msgspec.json.encode(values).decode()
