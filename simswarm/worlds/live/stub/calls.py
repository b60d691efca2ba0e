"""A stub's outgoing calls to other services, with name resolution, failover and retries."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import json
import random
import socket
import time
from collections import Counter, defaultdict
from typing import NamedTuple

from simswarm.worlds.live.stub import messages
from simswarm.worlds.live.stub.messages import Cause
from simswarm.worlds.live.stub.role import Call, Callee, Role

REFUSED = "connection refused"
RESET = "connection reset"
TIMED_OUT = "timed out"
NO_ROUTE = "no route to host"
UNKNOWN_HOST = "unknown host"
SERVER_ERROR = "server error"
"""The same error messages as in `sim/traffic/requests.py`."""
_ERRORS_BY_ERRNO = {
    errno.ECONNREFUSED: REFUSED,
    errno.EHOSTUNREACH: NO_ROUTE,
    errno.ENETUNREACH: NO_ROUTE,
}

_Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class _CallTarget(NamedTuple):
    name: str
    address: str = ""
    """The IP address; if empty, the name is resolved for each new connection."""


class Caller:
    """Sends a stub container's HTTP requests to the services that it depends on."""

    def __init__(self, role: Role) -> None:
        self.swarm_view = role.swarm_view
        self._service = role.service
        self._application = role.application
        self._cached_targets: dict[str, list[_CallTarget]] = {}
        """Cached targets for each name, from startup or from the last poll."""
        self._responses: dict[str, tuple[list[_CallTarget], float]] = {}
        """The targets of each name with a `cache_time`, and the time at which they expire."""
        self._round_robin_counters: Counter[str] = Counter()
        self._failed_at: dict[str, float] = {}
        self._idle: defaultdict[_CallTarget, list[_Connection]] = defaultdict(list)

    async def resolve_and_cache_dependencies(self) -> str:
        """Resolve and cache all dependencies. Return the first unresolvable name, or ""."""
        for name in self._application.cached_names:
            known = self._cached_targets[name] = []
            for service in self.swarm_view.selected.get(name, (name,)):
                with contextlib.suppress(OSError):
                    known += [
                        _CallTarget(service, address) for address in await _resolve_name(service)
                    ]
            if not known:
                return name
        return ""

    async def poll(self, interval: float) -> None:
        """Periodically cache the managers' task list; keep the old list if they are unreachable."""
        while True:
            for name, tasks in (self.swarm_view.tasks or {}).items():
                self._cached_targets[name] = [_CallTarget(*task) for task in tasks]
            await asyncio.sleep(interval)

    async def probe(self, name: str, deadline: float) -> Cause | None:
        """Send one request to a dependency; return the cause of failure, or None on success."""
        return await self._send_request(_CallTarget(name), Call((name,)), deadline, deadline, 0)

    async def call(self, call: Call, deadline: float, port: int = 0) -> Cause | str:
        """Make a call with retries; return the service that responded, or the cause of failure.

        `port` is the upstream's port if the stub acts as a proxy, and 0 otherwise.
        """
        cause = self._build_failure_cause(call.names[0], TIMED_OUT)
        for _ in range(1 + self._application.retries):
            # Stick to one name until it fails; the name that failed most recently is tried last.
            names = sorted(call.names, key=lambda name: self._failed_at.get(name, -1))
            for index, name in enumerate(names):
                now = time.monotonic()
                if now >= deadline:
                    return cause
                end = deadline if call.timeout is None else now + call.timeout
                untried = len(names) - index
                connect_by = now + (deadline - now) / untried if untried > 1 else end
                if target := await self._choose_target(call, name):
                    failure = await self._send_request(target, call, connect_by, end, port)
                    service = self._get_callee(target.name).service
                    if failure is None:
                        return service
                    cause = failure._replace(upstream=service)
                else:
                    detail = f"{self._service} knows no task of {name}"
                    if call.lookup_error:
                        detail = f"{self._service} can't look up {name}: {call.lookup_error}"
                    cause = self._build_failure_cause(name, SERVER_ERROR)._replace(detail=detail)
                self._failed_at[name] = time.monotonic()
        return cause

    async def _choose_target(self, call: Call, name: str) -> _CallTarget | None:
        if call.lookup_error:
            return None
        choices = self._cached_targets.get(name, [])
        if call.cache_time:
            choices = await self._look_up_with_cache(name, call.cache_time)
        elif call.uses_dns or self._application.resolve == "always":
            choices = [
                _CallTarget(service) for service in self.swarm_view.selected.get(name, (name,))
            ]
        self._round_robin_counters[name] += 1
        return choices[self._round_robin_counters[name] % len(choices)] if choices else None

    async def _look_up_with_cache(self, name: str, cache_time: float) -> list[_CallTarget]:
        targets, expiry = self._responses.get(name, ([], 0.0))
        if time.monotonic() >= expiry:
            try:
                targets = [_CallTarget(name, address) for address in await _resolve_name(name)]
            except OSError:
                return [_CallTarget(name)]  # The request repeats the lookup, and reports its error.
            self._responses[name] = targets, time.monotonic() + cache_time
        return targets

    def _get_callee(self, name: str) -> Callee:
        return self._application.callees.get(name) or Callee(name)

    def _build_failure_cause(self, name: str, error: str) -> Cause:
        return Cause(self._service, self._get_callee(name).service, error)

    async def _send_request(
        self, target: _CallTarget, call: Call, connect_by: float, end: float, port: int
    ) -> Cause | None:
        callee = self._get_callee(target.name)
        try:
            async with asyncio.timeout_at(min(connect_by, end)):
                reader, writer = await self._open_connection(target, call, callee, port)
            with contextlib.ExitStack() as cleanup:
                cleanup.callback(writer.close)
                if callee.is_real and not port:
                    return None
                async with asyncio.timeout_at(end):
                    response = await _request_and_read_response((reader, writer), target.name, end)
                if call.is_kept and "content-length" in response.headers:
                    cleanup.pop_all()
                    self._idle[target].append((reader, writer))
        except OSError as error:
            return self._build_failure_cause(target.name, _describe_error(error))
        if messages.parse_number(response.words[1], 500) < 500:
            return None
        if messages.CAUSE in response.headers:
            cause = Cause(**json.loads(response.headers[messages.CAUSE]))
            return cause._replace(caller=cause.caller or self._service)
        return self._build_failure_cause(target.name, SERVER_ERROR)

    async def _open_connection(
        self, target: _CallTarget, call: Call, callee: Callee, port: int
    ) -> _Connection:
        while call.is_kept and self._idle[target]:
            reader, writer = self._idle[target].pop()
            if not reader.at_eof() and not writer.is_closing():
                return reader, writer
            writer.close()
        address = target.address or random.choice(await _resolve_name(target.name))
        target_port = port if callee.is_real and port else callee.port
        return await asyncio.open_connection(address, target_port)


async def _resolve_name(name: str) -> list[str]:
    _, _, addresses = await asyncio.to_thread(socket.gethostbyname_ex, name)
    return addresses


async def _request_and_read_response(
    connection: _Connection, name: str, end: float
) -> messages.Head:
    reader, writer = connection
    remaining = f"{max(0, end - time.monotonic()):.3f}"
    headers = {"host": name, messages.NAME: name, messages.TIMEOUT: remaining}
    writer.write(messages.encode_head("GET / HTTP/1.1", headers))
    response = await messages.read_head(reader)
    await messages.skip_body(reader, response)
    return response


def _describe_error(error: OSError) -> str:
    if isinstance(error, TimeoutError):
        return TIMED_OUT
    if isinstance(error, socket.gaierror | socket.herror):
        return UNKNOWN_HOST
    return _ERRORS_BY_ERRNO.get(error.errno or 0, RESET)
