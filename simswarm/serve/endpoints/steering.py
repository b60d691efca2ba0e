"""`/simswarm/`: time, events, faults of the API, and records. `server.py` adds forks."""

from __future__ import annotations

import asyncio

import msgspec
from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json
from simswarm.docker.client.command import Scripted
from simswarm.docker.client.commands.secrets import CreateSecretOrConfigCommand
from simswarm.docker.client.commands.service import CreateCommand
from simswarm.files.yamltext import Document
from simswarm.runner.simulation import asks_about_gossip
from simswarm.scenario.grammar.durations import LONGEST_RUN
from simswarm.scenario.loading.load import load_data
from simswarm.scenario.model import Event, actions
from simswarm.serve.api_faults import parse_fault
from simswarm.serve.request import RETURN_TIME, ApiRequest, Routes
from simswarm.serve.session import MAX, Session, parse_speed
from simswarm.serve.streams import POLL_SECONDS, Chunks, Stream
from simswarm.serve.timestamps import Timestamps
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, format_duration, parse_duration
from simswarm.swarm.base.trace_schema import match_kinds

BATCH = 1000
CONVERGENCE_LIMIT: Duration = 10 * MINUTE
INSTEAD_OF_FILES = "give a stack inline, and create secrets and configs with docker's client"


async def _status(request: ApiRequest) -> Json:
    session = request.session
    simulation = session.runner.simulation
    return {
        "time": session.now / SECOND,
        "speed": "max" if session.speed == MAX else session.speed,
        "digest": session.world.digest,
        "leader": simulation.view.truth.leader or None,
        "converged": simulation.convergence.is_stable(session.now),
        "violations": [
            f"{invariant.name}: {violation}"
            for invariant in session.runner.invariants
            for violation in invariant.violations
        ],
        "failures": list(simulation.actions.failures.values()),
    }


def _mapping(request: ApiRequest, example: str) -> Json:
    """Read a body of JSON or YAML."""
    data = Document(request.content.decode(errors="replace").strip() or "{}", "request").data
    if not isinstance(data, dict):
        raise ApiError(400, f"expected keys and values, such as {example}")
    return data


def _duration(value: object) -> Duration:
    try:
        span = parse_duration(str(value))
    except ValueError as error:
        raise ApiError(400, f"{error}, found '{value}'") from None
    if not 0 <= span <= LONGEST_RUN:
        raise ApiError(400, f"expected a duration between 0s and a year, found '{value}'")
    return span


def _time_until(moment: object, session: Session) -> Duration:
    span = _duration(moment) - session.now
    if span < 0:
        message = (
            f"can't advance until {moment}: the time is {format_duration(session.now)} already"
        )
        raise ApiError(409, f"{message}; `until` counts from the start, `by` from now")
    return span


async def _advance(request: ApiRequest) -> Json:
    example = "{by: 30s}, {until: 5m} or {until: converged}"
    session, convergence = request.session, request.session.runner.simulation.convergence
    match dict(request.http.query_params) | _mapping(request, example):
        case {"until": "converged", **rest} if rest.keys() <= {"by"}:
            end = session.now + (_duration(rest["by"]) if rest else CONVERGENCE_LIMIT)
            await session.advance(SECOND)
            while not convergence.is_stable(session.now):
                if session.now >= end:
                    raise ApiError(409, f"not converged: {convergence.unconverged_reason()}")
                await session.advance(SECOND)
        case {"until": moment, **rest} if not rest:
            await session.advance(_time_until(moment, session))
        case {"by": span, **rest} if not rest:
            await session.advance(_duration(span))
        case _:
            raise ApiError(400, f"expected {example}")
    return await _status(request)


async def _speed(request: ApiRequest) -> Json:
    given = dict(request.http.query_params) | _mapping(request, "{speed: 0}")
    if given.keys() != {"speed"}:
        raise ApiError(400, "expected {speed: 0}, {speed: 10} or {speed: max}")
    try:
        request.session.set_speed(parse_speed(str(given["speed"])))
    except ValueError as error:
        raise ApiError(400, str(error)) from None
    return await _status(request)


async def _backdate(request: ApiRequest) -> Json:
    session = request.session
    if session.timestamps.is_used:
        raise ApiError(409, "a client has seen a timestamp, which can't change: backdate earlier")
    session.timestamps = Timestamps(session.wall)
    return await _status(request)


def _event(session: Session, given: Json) -> Event:
    """Read an event as the last one of a scenario in which it can name all that exists now."""
    if "call" in given or str(given.get("id")).startswith("stream-"):
        raise ApiError(400, "'call' and ids that begin with 'stream-' are reserved for recordings")
    waiting = [event.id for event, _ in session.waiting if event.id is not None]
    if given.get("id") in waiting:
        raise ApiError(400, f"the id '{given['id']}' is taken")
    # A recording has a waiting event only if it has fired, so nothing may heal it before.
    ids = session.event_ids + ([] if "heal" in given else waiting)
    earlier: list[Json] = [{"id": id, "note": "earlier"} for id in ids]
    scenario = session.base_scenario
    if "when" in given:
        services = session.runner.simulation.view.committed.services.values()
        names = (facts.service.spec.name for facts in services)
        earlier += [{"docker": f"service create --name {name} app"} for name in names]
    joining = set(session.joining)
    if given.keys() & {"after", "when"}:  # likewise, a waiting `join` may never be recorded
        joining.update(event.join.node for event, _ in session.waiting if event.join is not None)
    earlier += [{"join": name} for name in sorted(joining)]
    data = scenario.model_dump(include={"simswarm", "name", "cluster"}, exclude_none=True)
    data["env"] = dict(scenario.all_variables)
    trigger = {} if given.keys() & {"after", "every", "when"} else {"at": "0s"}
    events = [*({"at": "0s", **event} for event in earlier), trigger | given]
    loaded = load_data(data | {"events": events})
    if asks_about_gossip(loaded) and not scenario.cluster.gossip:
        raise ApiError(400, "this swarm has no gossip: serve it with --set cluster.gossip=on")
    event = loaded.events[-1]
    if loaded.origin.named_files or _needs_file(event):
        raise ApiError(400, f"an injected event can't name a file: {INSTEAD_OF_FILES}")
    return event


def _needs_file(event: Event) -> bool:
    """Return True for a command with a file that the loader doesn't try to read."""
    match event.docker:
        case actions.Docker(unreadable=str()):
            return True
        case actions.Docker(parsed=(_, Scripted(parsed=flags))):
            fields = ",".join(flags.all("external-ca")).lower().split(",")
            has_root = any(field.startswith("cacert=") for field in fields)
            return has_root or any(flag in flags.given for flag in ("ca-cert", "ca-key"))
        case actions.Docker(parsed=(_, CreateSecretOrConfigCommand(file=file)), payload=None):
            return bool(file)
        case actions.Docker(parsed=(_, CreateCommand(env_files=files)), payload=None):
            return bool(files)
    return False


def _unused_images(session: Session, event: Event) -> list[str]:
    """Return the images that an event changes, and that no service has in its spec."""

    def plain(image: str) -> str:
        return image.partition("@")[0].removesuffix(":latest")

    action = event.image or event.push
    if action is None:
        return []
    services = session.runner.simulation.view.committed.services.values()
    used = {plain(facts.service.spec.task.container.image) for facts in services}
    return [name for name in action.images if plain(name) not in used]


async def _wait_for_commands(session: Session, numbers: range) -> None:
    """Wait for the commands that events have sent. Each ends, because its requests time out."""
    executor = session.runner.simulation.actions
    sent = {number: executor.commands_sent[number] for number in numbers}
    await session.spend(RETURN_TIME)
    while any(executor.commands_ended[number] < count for number, count in sent.items()):
        await session.spend(RETURN_TIME)


async def _inject(request: ApiRequest) -> Json:
    session, given = request.session, _mapping(request, "{crash: leader, for: 30s}")
    event = _event(session, given)
    end = event.at if "at" in given else None if event.every is None else event.every.until
    if event.after is not None:
        end = session.runner.simulation.view.event_times.moment(event.after)
    if end is not None and end < session.now:
        times = f"{end / SECOND:.3f}s is in the past: the time is {session.now / SECOND:.3f}s"
        raise ApiError(400, f"the event can't fire, because {times}")
    executor, first = session.runner.simulation.actions, session.event_count
    executor.warnings.clear()
    if event.after is None and event.when is None:
        session.inject(event, event.at)
    else:
        session.await_trigger(event)
    remarks = [warning.partition(": ")[2] for warning in executor.warnings]
    remarks += [f"no service uses the image {name} now" for name in _unused_images(session, event)]
    numbers = range(first, session.event_count)
    await _wait_for_commands(session, numbers)
    if failures := [executor.failures[number] for number in numbers if number in executor.failures]:
        raise ApiError(409, f"the event has failed: {'; '.join(failures)}")
    return await _status(request) | {"warnings": remarks}


async def _faults(request: ApiRequest) -> list[Json]:
    active = request.engines.faults.active
    return [msgspec.to_builtins(one.fault) | {"hits": one.hits} for one in active]


async def _add_fault(request: ApiRequest) -> list[Json]:
    given = _mapping(request, "{kind: error, path: /nodes, status: 500}")
    request.engines.faults.add(parse_fault(given, request.engines.hosts))
    return await _faults(request)


async def _clear_faults(request: ApiRequest) -> None:
    request.engines.faults.active.clear()


async def _requests(request: ApiRequest) -> object:
    return list(request.engines.requests)


async def _trace(request: ApiRequest) -> Response:
    kinds, node = match_kinds(request.query("kind") or "*"), request.query("node")
    last = request.http.headers.get("last-event-id", "")
    follows = not request.query("follow") or request.flag("follow")

    async def records(position: int) -> Chunks:
        while True:
            batch = request.session.world.trace[position : position + BATCH]
            for number, record in enumerate(batch, position):
                position = number + 1
                nodes = ("", record.node, record.get("assigned", None))
                if record.kind in kinds and node in nodes:
                    yield b"id: %d\ndata: %b\n\n" % (number, record.line())
            if len(batch) < BATCH and not follows:
                return
            await asyncio.sleep(POLL_SECONDS if len(batch) < BATCH else 0)

    return Stream(records(int(last[:18]) + 1 if last.isdecimal() else 0), "text/event-stream")


async def _save(request: ApiRequest) -> Response:
    return Response(request.session.recording(), media_type="application/yaml")


ROUTES: Routes = {
    "GET /simswarm/": _status,
    "GET /simswarm/status": _status,
    "POST /simswarm/advance": _advance,
    "POST /simswarm/speed": _speed,
    "POST /simswarm/backdate": _backdate,
    "POST /simswarm/inject": _inject,
    "GET /simswarm/faults": _faults,
    "POST /simswarm/faults": _add_fault,
    "DELETE /simswarm/faults": _clear_faults,
    "GET /simswarm/requests": _requests,
    "GET /simswarm/trace": _trace,
    "GET /simswarm/save": _save,
    "POST /simswarm/save": _save,
}
