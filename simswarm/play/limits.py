"""Refuse events that would make the playground too slow to use.

Docker accepts all of them, so the messages name the playground as the source of the limit.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from simswarm.docker import values
from simswarm.docker.client.command import ScriptedCommand
from simswarm.docker.client.commands.service import CreateCommand, ScaleCommand, UpdateCommand
from simswarm.docker.client.commands.stack import DeployCommand
from simswarm.docker.client.operations import find_by_name_or_id
from simswarm.docker.compose.stacks import add_stack_prefix
from simswarm.docker.errors import NameNotResolved
from simswarm.play.playground import MAX_NODES, Playground
from simswarm.play.program import CommandError
from simswarm.scenario.model import Event, actions
from simswarm.scenario.model.stack import Stack
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, format_duration
from simswarm.swarm.model.objects import Service
from simswarm.swarm.model.specs import ServiceSpec, get_desired_task_count

MAX_TASKS = 200
"""The most tasks that all services together may have.

If all of them crash in a loop, the simulation still runs several times faster than real time.
"""
MIN_EVENT_PERIOD: Duration = SECOND
"""The shortest period of a repeating event, and of the retries of a command."""
MIN_HEARTBEAT_PERIOD: Duration = 100 * MILLISECOND


class _Demand(NamedTuple):
    """The number of tasks that an event requests for a service."""

    service: str
    """The service's name; empty for a new service whose name the swarm generates."""
    tasks: int


def check_limits(playground: Playground, event: Event) -> None:
    """Raise `CommandError` if an event exceeds a limit of the playground."""
    _check_periods(event)
    _check_task_count(playground, event)
    if event.join is not None:
        nodes = {*playground.nodes, *playground.session.recorder.joining, event.join.node}
        nodes |= {waiting.join.node for waiting, _ in playground.session.waiting if waiting.join}
        if len(nodes) > MAX_NODES:
            raise _build_limit_error(f"runs at most {MAX_NODES} nodes", "reuse an existing node")


def check_replica_refusal(message: str) -> None:
    """Raise the playground's task limit in place of the parsers' much higher limit on replicas."""
    if message == values.TOO_MANY_REPLICAS:
        raise _build_task_limit_error(f"over {values.MAX_REPLICAS:,}")


def _build_limit_error(limit: str, hint: str) -> CommandError:
    return CommandError(f"simswarm: the playground {limit}; {hint}")


def _check_periods(event: Event) -> None:
    if event.every is not None:
        _require_period("'every'", event.every.typical_period, MIN_EVENT_PERIOD)
    if event.docker is None:
        return
    if event.docker.retry is not None:
        _require_period("'retry'", event.docker.retry, MIN_EVENT_PERIOD)
    match event.docker.parsed:
        case (_, ScriptedCommand(parsed=flags)):
            # Docker treats 0 as "use the default", and refuses a negative period.
            period = flags.convert_last("dispatcher-heartbeat", values.parse_duration) or 0
            if period > 0:
                _require_period("--dispatcher-heartbeat", period, MIN_HEARTBEAT_PERIOD)


def _require_period(setting: str, period: Duration, minimum: Duration) -> None:
    if period < minimum:
        raise _build_limit_error(
            f"limits {setting} to at least {format_duration(minimum)}",
            "a shorter period would stall the simulation",
        )


def _check_task_count(playground: Playground, event: Event) -> None:
    counter = _TaskCounter(playground)
    before = counter.count_current_tasks()
    after = dict(before)
    for service, tasks in counter.list_demands(event):
        if not service and event.every is not None:
            raise _build_limit_error("can't create services endlessly", "add --name")
        after[service] = tasks
    total = sum(after.values())
    # A scenario may start above the limit; its services can still be changed and scaled down.
    if total > max(MAX_TASKS, sum(before.values())):
        raise _build_task_limit_error(f"{total:,}")


def _build_task_limit_error(total: str) -> CommandError:
    return _build_limit_error(
        f"runs at most {MAX_TASKS} tasks in total, and this would make {total}",
        "use fewer replicas, or scale down or remove another service",
    )


class _TaskCounter:
    """Counts the tasks that services have now, and those that an event would give them."""

    def __init__(self, playground: Playground) -> None:
        committed = playground.session.runner.state.committed
        self._services = [facts.service for facts in committed.services.values()]
        self._node_count = len(playground.nodes)

    def count_current_tasks(self) -> Mapping[str, int]:
        """Return the desired number of tasks by service name."""
        return {service.spec.name: self._count_tasks(service.spec) for service in self._services}

    def list_demands(self, event: Event) -> Iterator[_Demand]:
        """Yield the services whose number of tasks the event sets."""
        match event.action:
            case actions.Scale(services=counts):
                yield from (self._scale(name, count) for name, count in counts.items())
            case actions.Update(service=name, replicas=int(count)):
                yield self._scale(name, count)
            case actions.Rollback(service=names):
                yield from (demand for name in names for demand in self._roll_back(name))
            case actions.Deploy(name=prefix, stack=stack):
                yield from self._deploy(prefix, stack)
            case actions.Docker(parsed=(_, DeployCommand(stack=prefix)), stack=Stack() as stack):
                yield from self._deploy(prefix, stack)
            case actions.Docker(parsed=(_, CreateCommand(spec=spec))):
                yield _Demand(spec.name, self._count_tasks(spec))
            case actions.Docker(parsed=(_, UpdateCommand(service=name, rollback=True))):
                yield from self._roll_back(name)
            case actions.Docker(parsed=(_, UpdateCommand(service=name, change=change))):
                if change.replicas is not None:
                    yield self._scale(name, change.replicas)
            case actions.Docker(parsed=(_, ScaleCommand(services=pairs))):
                # The services are scaled one by one, so each one's largest count matters.
                valid = sorted((count, name) for name, count in pairs if isinstance(count, int))
                yield from (self._scale(name, count) for count, name in valid)

    def _count_tasks(self, spec: ServiceSpec) -> int:
        count = get_desired_task_count(spec.mode)
        return self._node_count if count is None else count

    def _find_service(self, name_or_id: str) -> Service | None:
        try:
            return find_by_name_or_id("service", self._services, name_or_id)
        except NameNotResolved:
            return None

    def _scale(self, name_or_id: str, count: int) -> _Demand:
        service = self._find_service(name_or_id)
        return _Demand(name_or_id if service is None else service.spec.name, count)

    def _roll_back(self, name_or_id: str) -> Iterator[_Demand]:
        service = self._find_service(name_or_id)
        if service is not None and service.previous_spec is not None:
            yield _Demand(service.spec.name, self._count_tasks(service.previous_spec))

    def _deploy(self, prefix: str | None, stack: Stack) -> Iterator[_Demand]:
        for spec in stack.services:
            yield _Demand(add_stack_prefix(prefix, spec.name), self._count_tasks(spec))
