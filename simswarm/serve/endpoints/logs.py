"""The logs of services, tasks and containers, and `attach`."""

from __future__ import annotations

import asyncio
import time
from contextlib import aclosing

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.docker.errors import rpc_error
from simswarm.docker.units import log_time
from simswarm.serve.daemons import LocalContainer
from simswarm.serve.endpoints.container_views import find_container
from simswarm.serve.endpoints.containers import feed, run_in_background
from simswarm.serve.endpoints.services import find_service, find_task
from simswarm.serve.request import ApiRequest, Routes, SwarmRequest, SwarmRoutes
from simswarm.serve.streams import (
    ENGINE_ERROR,
    POLL_SECONDS,
    STDERR,
    STDOUT,
    Chunks,
    RawStream,
    Stream,
    frame,
)
from simswarm.swarm.base.engine import LogLine
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.specs import TaskSpec
from simswarm.swarm.wire.control import CallFailed
from simswarm.swarm.wire.logs import LogLines, LogOptions, LogSelector, SubscribeLogs


def _options(request: SwarmRequest, *, is_of_swarm: bool) -> LogOptions:
    if not (request.flag("stdout") or request.flag("stderr")):
        status = 500 if is_of_swarm else 400
        raise ApiError(status, "Bad parameters: you must choose at least one stream")
    since = request.instant("since", "could not parse since timestamp: " if is_of_swarm else "")
    text, tail = request.query("tail"), request.count("tail")
    if is_of_swarm and tail is None and text not in ("", "all"):
        if text.startswith("-") and text[1:].isdecimal():
            raise ApiError(500, "negative tail values not supported")
        raise ApiError(500, 'tail value must be a positive integer or "all"')
    return LogOptions(request.flag("follow"), tail, since or 0)


def _encode(request: SwarmRequest, line: LogLine, details: str, *, tty: bool) -> bytes:
    if not request.flag("stderr" if line.is_error and not tty else "stdout"):
        return b""
    words = [log_time(request.shown(line.at))] if request.flag("timestamps") else []
    words += [details] if request.flag("details") else []
    prefix, stream = (
        "".join(f"{word} " for word in words).encode(),
        STDERR if line.is_error else STDOUT,
    )
    texts = request.state.reveal(line.text.encode()).splitlines() or [b""]
    return b"".join(frame(stream, prefix + text + b"\n", tty=tty) for text in texts)


async def _of_service(request: SwarmRequest) -> Response:
    options, service = _options(request, is_of_swarm=True), await find_service(request, request.ref)
    subscription = SubscribeLogs(LogSelector(services=(service.id,)), options)
    return _swarm_stream(request, subscription, service.spec.task)


async def _of_task(request: SwarmRequest) -> Response:
    options, task = _options(request, is_of_swarm=True), await find_task(request)
    subscription = SubscribeLogs(LogSelector(tasks=(task.id,)), options)
    return _swarm_stream(request, subscription, task.spec)


def _swarm_stream(request: SwarmRequest, subscription: SubscribeLogs, spec: TaskSpec) -> Stream:
    media_type = request.stream_type(tty=spec.container.options.tty)
    return Stream(_from_swarm(request, subscription, spec), media_type)


async def _from_swarm(request: SwarmRequest, subscription: SubscribeLogs, spec: TaskSpec) -> Chunks:
    tty, follows = spec.container.options.tty, subscription.options.follow
    parts = request.follow(subscription, is_endless=follows)
    async with aclosing(parts):
        async for part in parts:
            if isinstance(part, CallFailed):
                text = f"Error grabbing logs: {rpc_error(part.code, part.message)}\n"
                yield frame(ENGINE_ERROR, text.encode(), tty=tty)
            if not isinstance(part, LogLines):
                return
            ids = {"node": part.node_id, "service": part.service_id, "task": part.task_id}
            details = ",".join(f"com.docker.swarm.{kind}.id={id}" for kind, id in ids.items())
            yield b"".join(_encode(request, line, details, tty=tty) for line in part.lines)


async def _of_container(request: ApiRequest) -> Response:
    options, container = _options(request, is_of_swarm=False), find_container(request, request.ref)
    skipped = 0 if options.tail is None else max(0, len(container.state.log()) - options.tail)
    until = None if request.query("until") == "0" else request.instant("until")
    media_type = request.stream_type(tty=container.state.config.options.tty)
    return Stream(_from_container(request, container, options, skipped, until), media_type)


async def _attach(request: ApiRequest) -> Response:
    container = find_container(request, request.ref)
    skipped = 0 if request.flag("logs") else len(container.state.log())
    options = LogOptions(follow=request.flag("stream"))
    request.daemon.report("attach", container.state, request.wall)

    def talk(stdin: asyncio.StreamReader) -> Chunks:
        if request.flag("stdin"):
            run_in_background(feed(request, container, stdin))
        return _from_container(request, container, options, skipped)

    return RawStream(talk, request.stream_type(tty=container.state.config.options.tty))


async def _from_container(
    request: ApiRequest,
    container: LocalContainer,
    options: LogOptions,
    seen: int,
    until: Instant | None = None,
) -> Chunks:
    tty = container.state.config.options.tty
    period = range(options.since, 2**64 if until is None else until + 1)
    while True:
        state = container.state
        is_over = state.exit_code is not None or state.id not in request.daemon.containers
        lines = [
            LogLine(request.host.wall(at), text, error) for at, text, error in state.log()[seen:]
        ]
        seen += len(lines)
        lines = [line for line in lines if request.shown(line.at) in period]
        yield b"".join(_encode(request, line, "", tty=tty) for line in lines)
        if is_over or not options.follow or time.time_ns() >= period.stop:
            return
        with request.session.streaming():
            await asyncio.sleep(POLL_SECONDS)


SWARM_ROUTES: SwarmRoutes = {
    "GET /services/{ref}/logs": _of_service,
    "GET /tasks/{ref}/logs": _of_task,
}
ROUTES: Routes = {
    **SWARM_ROUTES,
    "GET /containers/{ref}/logs": _of_container,
    "POST /containers/{ref}/attach": _attach,
}
