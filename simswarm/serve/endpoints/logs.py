"""Serve the log endpoints of services, tasks and containers, and `docker attach`."""

from __future__ import annotations

import asyncio
import time
from contextlib import aclosing

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.docker.errors import format_rpc_error
from simswarm.docker.units import format_log_time
from simswarm.serve.daemons import LocalContainer
from simswarm.serve.endpoints.container_views import find_container
from simswarm.serve.endpoints.containers import forward_stdin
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
from simswarm.worlds.live.background import spawn


def _parse_log_options(request: SwarmRequest, *, is_swarm_log: bool) -> LogOptions:
    if not (request.parse_bool("stdout") or request.parse_bool("stderr")):
        status = 500 if is_swarm_log else 400
        raise ApiError(status, "Bad parameters: you must choose at least one stream")
    since = request.parse_timestamp(
        "since", "could not parse since timestamp: " if is_swarm_log else ""
    )
    text = request.query("tail")
    tail = request.count("tail")
    if is_swarm_log and tail is None and text not in ("", "all"):
        if text.startswith("-") and text[1:].isdecimal():
            raise ApiError(500, "negative tail values not supported")
        raise ApiError(500, 'tail value must be a positive integer or "all"')
    return LogOptions(request.parse_bool("follow"), tail, since or 0)


def _encode_log_line(request: SwarmRequest, line: LogLine, details: str, *, tty: bool) -> bytes:
    if not request.parse_bool("stderr" if line.is_error and not tty else "stdout"):
        return b""
    words = []
    if request.parse_bool("timestamps"):
        words.append(format_log_time(request.to_client_time(line.at)))
    if request.parse_bool("details"):
        words.append(details)
    prefix = "".join(f"{word} " for word in words).encode()
    stream = STDERR if line.is_error else STDOUT
    texts = request.state.unmask_payload(line.text.encode()).splitlines() or [b""]
    return b"".join(frame(stream, prefix + text + b"\n", tty=tty) for text in texts)


async def _get_service_logs(request: SwarmRequest) -> Response:
    options = _parse_log_options(request, is_swarm_log=True)
    service = await find_service(request, request.ref)
    subscription = SubscribeLogs(LogSelector(services=(service.id,)), options)
    return _build_swarm_log_response(request, subscription, service.spec.task)


async def _get_task_logs(request: SwarmRequest) -> Response:
    options = _parse_log_options(request, is_swarm_log=True)
    task = await find_task(request)
    subscription = SubscribeLogs(LogSelector(tasks=(task.id,)), options)
    return _build_swarm_log_response(request, subscription, task.spec)


def _build_swarm_log_response(
    request: SwarmRequest, subscription: SubscribeLogs, spec: TaskSpec
) -> Stream:
    media_type = request.get_stream_media_type(tty=spec.container.options.tty)
    return Stream(_stream_swarm_logs(request, subscription, spec), media_type)


async def _stream_swarm_logs(
    request: SwarmRequest, subscription: SubscribeLogs, spec: TaskSpec
) -> Chunks:
    tty = spec.container.options.tty
    follows = subscription.options.follow
    parts = request.follow(subscription, is_endless=follows)
    async with aclosing(parts):
        async for part in parts:
            if isinstance(part, CallFailed):
                text = f"Error grabbing logs: {format_rpc_error(part.code, part.message)}\n"
                yield frame(ENGINE_ERROR, text.encode(), tty=tty)
            if not isinstance(part, LogLines):
                return
            ids = {"node": part.node_id, "service": part.service_id, "task": part.task_id}
            details = ",".join(f"com.docker.swarm.{kind}.id={id}" for kind, id in ids.items())
            yield b"".join(_encode_log_line(request, line, details, tty=tty) for line in part.lines)


async def _get_container_logs(request: ApiRequest) -> Response:
    options = _parse_log_options(request, is_swarm_log=False)
    container = find_container(request, request.ref)
    skipped = 0 if options.tail is None else max(0, len(container.state.log()) - options.tail)
    until = None if request.query("until") == "0" else request.parse_timestamp("until")
    media_type = request.get_stream_media_type(tty=container.state.config.options.tty)
    return Stream(_stream_container_logs(request, container, options, skipped, until), media_type)


async def _attach_to_container(request: ApiRequest) -> Response:
    container = find_container(request, request.ref)
    skipped = 0 if request.parse_bool("logs") else len(container.state.log())
    options = LogOptions(follow=request.parse_bool("stream"))
    request.daemon.report("attach", container.state, request.wall)

    def stream_output(stdin: asyncio.StreamReader) -> Chunks:
        if request.parse_bool("stdin"):
            spawn(forward_stdin(request, container, stdin))
        return _stream_container_logs(request, container, options, skipped)

    return RawStream(
        stream_output, request.get_stream_media_type(tty=container.state.config.options.tty)
    )


async def _stream_container_logs(
    request: ApiRequest,
    container: LocalContainer,
    options: LogOptions,
    lines_read: int,
    until: Instant | None = None,
) -> Chunks:
    tty = container.state.config.options.tty
    period = range(options.since, 2**64 if until is None else until + 1)
    while True:
        state = container.state
        has_ended = state.exit_code is not None or state.id not in request.daemon.containers
        lines = [
            LogLine(request.host.wall(at), text, error)
            for at, text, error in state.log()[lines_read:]
        ]
        lines_read += len(lines)
        lines = [line for line in lines if request.to_client_time(line.at) in period]
        yield b"".join(_encode_log_line(request, line, "", tty=tty) for line in lines)
        if has_ended or not options.follow or time.time_ns() >= period.stop:
            return
        with request.session.keep_clock_running():
            await asyncio.sleep(POLL_SECONDS)


SWARM_ROUTES: SwarmRoutes = {
    "GET /services/{ref}/logs": _get_service_logs,
    "GET /tasks/{ref}/logs": _get_task_logs,
}
ROUTES: Routes = {
    **SWARM_ROUTES,
    "GET /containers/{ref}/logs": _get_container_logs,
    "POST /containers/{ref}/attach": _attach_to_container,
}
