"""The calls of a stand-in to other services: find them, try them in turn, and retry."""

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

from simswarm.worlds.live.stand_in import messages
from simswarm.worlds.live.stand_in.messages import Cause
from simswarm.worlds.live.stand_in.role import Call, Callee, Role

REFUSED = "connection refused"
RESET = "connection reset"
TIMED_OUT = "timed out"
NO_ROUTE = "no route to host"
UNKNOWN_HOST = "unknown host"
SERVER_ERROR = "server error"
"""The errors of `sim/traffic/requests.py`."""
_BY_NUMBER = {
    errno.ECONNREFUSED: REFUSED,
    errno.EHOSTUNREACH: NO_ROUTE,
    errno.ENETUNREACH: NO_ROUTE,
}

_Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class _Target(NamedTuple):
    name: str
    address: str = ""
    """Empty: the name is looked up for each new connection."""


class Caller:
    """The calls of one task."""

    def __init__(self, role: Role) -> None:
        self.outlook = role.outlook
        self._service, self._application = role.service, role.application
        calls = (*role.application.calls, *role.application.upstreams)
        self._names = [name for call in calls for name in call.names]
        self._known: dict[str, list[_Target]] = {}
        """By name: the addresses from the start or the last poll."""
        self._turns: Counter[str] = Counter()
        self._failed_at: dict[str, float] = {}
        self._idle: defaultdict[_Target, list[_Connection]] = defaultdict(list)

    async def resolve_once(self) -> str:
        """Look up all that it calls, and keep the answers. Return a name that is unknown."""
        for name in self._names:
            known = self._known[name] = []
            for service in self.outlook.selected.get(name, (name,)):
                with contextlib.suppress(OSError):
                    known += [_Target(service, address) for address in await _look_up(service)]
            if not known:
                return name
        return ""

    async def poll(self, interval: float) -> None:
        """Copy the managers' list of tasks in this interval; keep it while they don't answer."""
        while True:
            for name, tasks in (self.outlook.tasks or {}).items():
                self._known[name] = [_Target(*task) for task in tasks]
            await asyncio.sleep(interval)

    async def ask(self, name: str, deadline: float) -> Cause | None:
        """Send one request to a name that it needs; None if it succeeds."""
        return await self._send(_Target(name), Call((name,)), deadline, deadline, 0)

    async def call(self, call: Call, deadline: float, port: int = 0) -> Cause | str:
        """Make a call with its retries, and return the service that answered or else the cause.

        `port` is that of a proxy's upstream.
        """
        cause = self._cause(call.names[0], TIMED_OUT)
        for _ in range(1 + self._application.retries):
            # A client of several hosts stays with one until it fails, and then tries that one last.
            names = sorted(call.names, key=lambda name: self._failed_at.get(name, -1))
            for index, name in enumerate(names):
                now = time.monotonic()
                if now >= deadline:
                    return cause
                end = deadline if call.timeout is None else now + call.timeout
                untried = len(names) - index
                connect_by = now + (deadline - now) / untried if untried > 1 else end
                if target := self._choose(name):
                    failure = await self._send(target, call, connect_by, end, port)
                    if failure is None:
                        return self._callee(target.name).service
                    cause = failure
                else:
                    detail = f"{self._service} knows no task of {name}"
                    cause = self._cause(name, SERVER_ERROR)._replace(detail=detail)
                self._failed_at[name] = time.monotonic()
        return cause

    def _choose(self, name: str) -> _Target | None:
        choices = self._known.get(name, [])
        if self._application.resolve == "always":
            choices = [_Target(one) for one in self.outlook.selected.get(name, (name,))]
        self._turns[name] += 1
        return choices[self._turns[name] % len(choices)] if choices else None

    def _callee(self, name: str) -> Callee:
        return self._application.callees.get(name) or Callee(name)

    def _cause(self, name: str, error: str) -> Cause:
        return Cause(self._service, self._callee(name).service, error)

    async def _send(
        self, target: _Target, call: Call, connect_by: float, end: float, port: int
    ) -> Cause | None:
        callee = self._callee(target.name)
        try:
            async with asyncio.timeout_at(min(connect_by, end)):
                reader, writer = await self._connect(target, call, callee, port)
            with contextlib.ExitStack() as unless_kept:
                unless_kept.callback(writer.close)
                if callee.is_real and not port:
                    return None
                async with asyncio.timeout_at(end):
                    answer = await _exchange((reader, writer), target.name, end)
                if call.is_kept and "content-length" in answer.headers:
                    unless_kept.pop_all()
                    self._idle[target].append((reader, writer))
        except OSError as error:
            return self._cause(target.name, _error_text(error))
        if messages.number(answer.words[1], 500) < 500:
            return None
        if messages.CAUSE in answer.headers:
            cause = Cause(**json.loads(answer.headers[messages.CAUSE]))
            return cause._replace(caller=cause.caller or self._service)
        return self._cause(target.name, SERVER_ERROR)

    async def _connect(self, target: _Target, call: Call, callee: Callee, port: int) -> _Connection:
        while call.is_kept and self._idle[target]:
            reader, writer = self._idle[target].pop()
            if not reader.at_eof() and not writer.is_closing():
                return reader, writer
            writer.close()
        address = target.address or random.choice(await _look_up(target.name))
        return await asyncio.open_connection(address, (callee.is_real and port) or callee.port)


async def _look_up(name: str) -> list[str]:
    _, _, addresses = await asyncio.to_thread(socket.gethostbyname_ex, name)
    return addresses


async def _exchange(connection: _Connection, name: str, end: float) -> messages.Head:
    reader, writer = connection
    left = f"{max(0, end - time.monotonic()):.3f}"
    headers = {"host": name, messages.NAME: name, messages.TIMEOUT: left}
    writer.write(messages.encoded("GET / HTTP/1.1", headers))
    answer = await messages.read_head(reader)
    await messages.skip_body(reader, answer)
    return answer


def _error_text(error: OSError) -> str:
    if isinstance(error, TimeoutError):
        return TIMED_OUT
    if isinstance(error, socket.gaierror | socket.herror):
        return UNKNOWN_HOST
    return _BY_NUMBER.get(error.errno or 0, RESET)
