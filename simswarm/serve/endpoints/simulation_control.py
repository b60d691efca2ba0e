"""Serve the simulation control endpoints under `/simswarm/`.

They move the clock, inject scenario events and API faults, and return the trace, the request log
and the recording. The fork endpoint is implemented in `server.py`.
"""

from __future__ import annotations

import asyncio

import msgspec
from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.docker.client.command import ScriptedCommand
from simswarm.docker.client.commands.secrets import CreateSecretOrConfigCommand
from simswarm.docker.client.commands.service import CreateCommand
from simswarm.files.yamltext import Document
from simswarm.runner.convergence_wait import ConvergenceWait
from simswarm.runner.implied_settings import depends_on_gossip
from simswarm.runner.interactive import NotConverged
from simswarm.scenario.grammar.durations import LONGEST_RUN
from simswarm.scenario.loading.load import load_data
from simswarm.scenario.model import Event, actions
from simswarm.serve.api_faults import parse_fault
from simswarm.serve.node_control import RETURN_TIME
from simswarm.serve.request import ApiRequest, Routes
from simswarm.serve.session import MAX, Session, parse_speed
from simswarm.serve.streams import POLL_SECONDS, Chunks, Stream
from simswarm.serve.timestamps import Timestamps
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, format_duration, parse_duration
from simswarm.swarm.base.trace.committed import TaskRecord
from simswarm.swarm.base.trace.kinds import match_kinds
from simswarm.swarm.base.trace.scenario import UpdateStuck

TRACE_BATCH_SIZE = 1000
CONVERGENCE_TIMEOUT: Duration = 10 * MINUTE
NO_FILES_HINT = "pass the stack inline, and create secrets and configs with the docker client"


def list_violations(session: Session) -> list[str]:
    """Describe every violation of an invariant in the session so far."""
    return [
        f"{invariant.name}: {violation}"
        for invariant in session.runner.simulation.invariants
        for violation in invariant.violations
    ]


async def _get_simulation_status(request: ApiRequest) -> JsonObject:
    session = request.session
    simulation = session.runner.simulation
    return {
        "time": session.now / SECOND,
        "speed": "max" if session.speed == MAX else session.speed,
        "digest": session.world.digest,
        "leader": session.runner.state.truth.leader or None,
        "converged": not ConvergenceWait(simulation).explain_unconverged(session.now),
        "violations": list_violations(session),
        "failures": [
            failure.reason for failure in session.runner.state.event_log.find_known_failures()
        ],
    }


def _parse_body(request: ApiRequest, example: str) -> JsonObject:
    """Parse the request body as a JSON or YAML mapping; `example` is used in the error."""
    data = Document(request.content.decode(errors="replace").strip() or "{}", "request").data
    if not isinstance(data, dict):
        raise ApiError(400, f"expected a JSON or YAML mapping as the body, such as {example}")
    return data


def _parse_bounded_duration(value: object) -> Duration:
    try:
        span = parse_duration(str(value))
    except ValueError as error:
        raise ApiError(400, f"{error}, found '{value}'") from None
    if not 0 <= span <= LONGEST_RUN:
        raise ApiError(400, f"expected a duration between 0s and one year, found '{value}'")
    return span


def _compute_time_until(moment: object, session: Session) -> Duration:
    span = _parse_bounded_duration(moment) - session.now
    if span < 0:
        message = (
            f"can't advance until {moment}: the clock is already at {format_duration(session.now)}"
        )
        raise ApiError(409, f"{message}; use `by` to advance relative to the current time")
    return span


async def advance_until_converged(session: Session, timeout: Duration) -> None:
    """Advance the clock as fast as possible until the swarm has converged.

    Raises:
        ApiError: The swarm has not converged within `timeout` nanoseconds of simulated time.
    """
    try:
        for span in session.runner.wait_until_converged(timeout, SECOND):
            await session.advance(span)
    except NotConverged as error:
        raise ApiError(409, error.message) from None


async def _advance_clock(request: ApiRequest) -> JsonObject:
    example = "{by: 30s}, {until: 5m} or {until: converged}"
    session = request.session
    match dict(request.http.query_params) | _parse_body(request, example):
        case {"until": "converged", **rest} if rest.keys() <= {"by"}:
            timeout = _parse_bounded_duration(rest["by"]) if rest else CONVERGENCE_TIMEOUT
            await advance_until_converged(session, timeout)
        case {"until": moment, **rest} if not rest:
            await session.advance(_compute_time_until(moment, session))
        case {"by": span, **rest} if not rest:
            await session.advance(_parse_bounded_duration(span))
        case _:
            raise ApiError(400, f"expected {example}")
    return await _get_simulation_status(request)


async def _set_speed(request: ApiRequest) -> JsonObject:
    parameters = dict(request.http.query_params) | _parse_body(request, "{speed: 0}")
    if parameters.keys() != {"speed"}:
        raise ApiError(400, "expected {speed: 0}, {speed: 10} or {speed: max}")
    try:
        request.session.set_speed(parse_speed(str(parameters["speed"])))
    except ValueError as error:
        raise ApiError(400, str(error)) from None
    return await _get_simulation_status(request)


async def _backdate_timestamps(request: ApiRequest) -> JsonObject:
    session = request.session
    if session.timestamps.is_used:
        raise ApiError(
            409,
            "can't backdate after a client has seen a timestamp; "
            "call backdate before any request that returns timestamps",
        )
    session.timestamps = Timestamps(session.wall)
    return await _get_simulation_status(request)


def parse_event(session: Session, body: JsonObject) -> Event:
    """Parse and validate an injected event.

    The event is loaded as the last event of a synthetic scenario, whose earlier events declare the
    event ids, services and nodes that currently exist. This lets the loader check its references.

    Raises:
        ApiError: The event can't be injected, for example because its time has passed.
        ScenarioErrors: The event is invalid.
    """
    if "call" in body or str(body.get("id")).startswith("stream-"):
        raise ApiError(400, "'call' and ids that begin with 'stream-' are reserved for recordings")
    waiting = [event.id for event, _ in session.waiting if event.id is not None]
    if body.get("id") in waiting:
        raise ApiError(400, f"the id '{body['id']}' is already used by a pending event")
    # A pending event is recorded only once it fires, so `heal` must not refer to it until then.
    ids = session.recorder.event_ids + ([] if "heal" in body else waiting)
    earlier: list[JsonObject] = [{"id": id, "note": "earlier"} for id in ids]
    scenario = session.recorder.base_scenario
    if "when" in body:
        services = session.runner.state.committed.services.values()
        names = (facts.service.spec.name for facts in services)
        earlier += [{"docker": f"service create --name {name} app"} for name in names]
    joining = set(session.recorder.joining)
    if body.keys() & {"after", "when"}:  # Likewise, a pending `join` may never be recorded.
        joining.update(event.join.node for event, _ in session.waiting if event.join is not None)
    earlier += [{"join": name} for name in sorted(joining)]
    data = scenario.model_dump(include={"simswarm", "name", "cluster"}, exclude_none=True)
    data["env"] = dict(scenario.all_variables)
    trigger = {} if body.keys() & {"after", "every", "when"} else {"at": "0s"}
    events = [*({"at": "0s", **event} for event in earlier), trigger | body]
    loaded = load_data(data | {"events": events}, scenario.origin.key)
    session.runner.mask.secrets |= loaded.origin.written_secrets
    if depends_on_gossip(loaded) and not scenario.cluster.gossip:
        raise ApiError(
            400, "the event requires gossip; restart the server with --set cluster.gossip=on"
        )
    event = loaded.events[-1]
    if event.request is not None and not scenario.cluster.requests:
        raise ApiError(
            400, "no application is running; restart the server with --set cluster.requests=on"
        )
    if loaded.origin.named_files or _event_refers_to_file(event):
        raise ApiError(400, f"an injected event can't refer to a file: {NO_FILES_HINT}")
    _require_future_trigger(session, event, has_time="at" in body)
    return event


def _require_future_trigger(session: Session, event: Event, *, has_time: bool) -> None:
    end = None  # The latest time at which the event can fire, if it is known.
    if has_time:
        end = event.at
    elif event.every is not None:
        end = event.every.until
    if event.after is not None:
        end = session.runner.state.event_times.resolve_time(event.after)
    if end is not None and end < session.now:
        times = f"{end / SECOND:.3f}s is in the past: the clock is at {session.now / SECOND:.3f}s"
        raise ApiError(400, f"the event can't fire, because {times}")


def _event_refers_to_file(event: Event) -> bool:
    """Return True if the event's docker command needs a file that is read only at run time."""
    match event.docker:
        case actions.Docker(unreadable=str()):
            return True
        case actions.Docker(parsed=(_, ScriptedCommand(parsed=flags))):
            fields = ",".join(flags.all("external-ca")).lower().split(",")
            has_root = any(field.startswith("cacert=") for field in fields)
            return has_root or any(flag in flags.given for flag in ("ca-cert", "ca-key"))
        case actions.Docker(parsed=(_, CreateSecretOrConfigCommand(file=file)), payload=None):
            return bool(file)
        case actions.Docker(parsed=(_, CreateCommand(env_files=files)), payload=None):
            return bool(files)
    return False


def _find_unused_images(session: Session, event: Event) -> list[str]:
    """Return the images that an injected event modifies although no service uses them."""

    def normalize(image: str) -> str:
        return image.partition("@")[0].removesuffix(":latest")

    action = event.image or event.push
    if action is None:
        return []
    services = session.runner.state.committed.services.values()
    used = {normalize(facts.service.spec.task.container.image) for facts in services}
    return [name for name in action.images if normalize(name) not in used]


async def inject_event(session: Session, event: Event) -> list[str]:
    """Inject a result of `parse_event`, wait for its docker commands, and return any warnings.

    Raises:
        ApiError: The event has had no effect, or one of its commands has failed.
    """
    executor = session.runner.simulation.actions
    first = session.recorder.event_count
    executor.warnings.clear()
    if event.after is None and event.when is None:
        session.inject(event, event.at)
    else:
        session.await_trigger(event)
    warnings = [reason for _, reason in executor.warnings]
    warnings += [
        f"no service currently uses the image {name}"
        for name in _find_unused_images(session, event)
    ]
    log = session.runner.state.event_log
    numbers = range(first, session.recorder.event_count)
    await session.simulate_latency(RETURN_TIME)
    while any(map(log.is_running, numbers)):
        await session.simulate_latency(RETURN_TIME)
    failures = [
        failure.reason for failure in log.find_known_failures() if failure.number in numbers
    ]
    if failures:
        raise ApiError(409, f"the event has failed: {'; '.join(failures)}")
    return warnings


async def _inject_request_body(request: ApiRequest) -> JsonObject:
    session = request.session
    body = _parse_body(request, "{crash: leader, for: 30s}")
    warnings = await inject_event(session, parse_event(session, body))
    return await _get_simulation_status(request) | {"warnings": warnings}


async def _list_faults(request: ApiRequest) -> list[JsonObject]:
    active = request.engines.faults.active
    return [msgspec.to_builtins(fault.fault) | {"hits": fault.hits} for fault in active]


async def _add_fault(request: ApiRequest) -> list[JsonObject]:
    body = _parse_body(request, "{kind: error, path: /nodes, status: 500}")
    request.engines.faults.add(parse_fault(body, request.engines.hosts))
    return await _list_faults(request)


async def _clear_faults(request: ApiRequest) -> None:
    request.engines.faults.active.clear()


async def _list_api_requests(request: ApiRequest) -> object:
    return list(request.engines.requests)


async def _stream_trace(request: ApiRequest) -> Response:
    kinds = match_kinds(request.query("kind") or "*")
    node = request.query("node")
    last = request.http.headers.get("last-event-id", "")
    follows = not request.query("follow") or request.parse_bool("follow")

    async def records(position: int) -> Chunks:
        while True:
            batch = request.session.world.trace[position : position + TRACE_BATCH_SIZE]
            for number, record in enumerate(batch, position):
                position = number + 1
                assigned = record.assigned if isinstance(record, TaskRecord | UpdateStuck) else None
                if record.kind in kinds and node in ("", record.node, assigned):
                    yield b"id: %d\ndata: %b\n\n" % (number, record.line())
            if len(batch) < TRACE_BATCH_SIZE and not follows:
                return
            await asyncio.sleep(POLL_SECONDS if len(batch) < TRACE_BATCH_SIZE else 0)

    return Stream(records(int(last[:18]) + 1 if last.isdecimal() else 0), "text/event-stream")


async def _save_recording(request: ApiRequest) -> Response:
    return Response(request.session.recording(), media_type="application/yaml")


ROUTES: Routes = {
    "GET /simswarm/": _get_simulation_status,
    "GET /simswarm/status": _get_simulation_status,
    "POST /simswarm/advance": _advance_clock,
    "POST /simswarm/speed": _set_speed,
    "POST /simswarm/backdate": _backdate_timestamps,
    "POST /simswarm/inject": _inject_request_body,
    "GET /simswarm/faults": _list_faults,
    "POST /simswarm/faults": _add_fault,
    "DELETE /simswarm/faults": _clear_faults,
    "GET /simswarm/requests": _list_api_requests,
    "GET /simswarm/trace": _stream_trace,
    "GET /simswarm/save": _save_recording,
    "POST /simswarm/save": _save_recording,
}
