"""Wait until services have converged, as `docker service create` does without `--detach`.

Source: docker/cli cli/command/service/progress/progress.go.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from simswarm.docker.client import Command, Done
from simswarm.docker.client.command_table import Selection
from simswarm.docker.client.commands.service import CreateCommand, ScaleCommand, UpdateCommand
from simswarm.docker.client.commands.stack import DeployCommand
from simswarm.docker.client.operations import SCALED_TEXT, find_by_name_or_id
from simswarm.docker.compose.stacks import add_stack_prefix
from simswarm.docker.errors import FROM_DAEMON
from simswarm.docker.flags import ParsedArguments
from simswarm.play.program import TIMED_OUT, CommandError, Invocation
from simswarm.play.programs.docker_daemon import require_daemon
from simswarm.runner.progress.shortages import explain_forgotten_tasks
from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model import actions
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.model.objects import Task, TaskState, UpdateState

WAIT_LIMIT: Duration = 120 * SECOND
"""The time after which a script stops waiting."""
STABLE_TIME: Duration = 5 * SECOND
"""The time for which the same tasks must keep running, so that a crash loop never converges."""
_POLL_PERIOD: Duration = 200 * MILLISECOND
_REPORT_DELAY: Duration = 3 * SECOND
"""The time after which a problem is reported at a keyboard. Some problems resolve themselves."""
_ROLLBACK_STATES = (UpdateState.ROLLBACK_STARTED, UpdateState.ROLLBACK_COMPLETED)
"""These don't fail the command in any supported client (docker/cli#2939, in 20.10 as #2964)."""
_EXITED = "a task has exited, although it should keep running; give it a command such as `sleep 1d`"
_INTERRUPT_HINT = "Still waiting. Ctrl-C ends the wait, and the operation continues without it."


def list_awaited_services(
    invocation: Invocation,
    command: Command,
    parsed: ParsedArguments,
    action: actions.Docker,
    done: Done,
) -> list[str]:
    """Return the ids of the services for which a command waits after its requests."""
    names: list[str] = []
    is_detached = parsed.get_optional_bool("detach")
    match command:
        case ScaleCommand(services=counts) if not is_detached:
            lines = done.output.splitlines()  # Some services may have been scaled despite an error.
            names = [name for name, count in counts if SCALED_TEXT.format(name, count) in lines]
        case _ if is_detached or done.error:
            pass
        case CreateCommand():
            names = done.output.splitlines()[-1:]
        case UpdateCommand(service=name):
            names = [name]
        case DeployCommand(stack=prefix) if is_detached is False and action.stack is not None:
            names = [add_stack_prefix(prefix, spec.name) for spec in action.stack.services]
    committed = invocation.playground.session.runner.state.committed
    services = [facts.service for facts in committed.services.values()]
    return list(dict.fromkeys(find_by_name_or_id("service", services, name).id for name in names))


async def wait_for_services(
    invocation: Invocation, service_ids: Sequence[str], selection: Selection
) -> None:
    """Wait until each service has converged, and print a line when it has.

    Raises:
        CommandError: An update or rollback has been paused, the service or the node is gone, or a
            script has waited for `WAIT_LIMIT`.
    """
    playground = invocation.playground
    started = playground.session.now
    deadline = invocation.compute_deadline(WAIT_LIMIT)
    view = playground.session.runner.state
    is_quiet = selection.parsed.is_set("quiet")
    waiting = [_Progress(view, id) for id in service_ids]
    has_reported = False
    while waiting:
        await invocation.wait(_POLL_PERIOD)
        await require_daemon(invocation)
        now = playground.session.now
        for progress in waiting:
            if not is_quiet and (message := progress.take_rollback_message()):
                await invocation.print(f"rollback: {message}")
        for progress in [progress for progress in waiting if progress.has_converged(now)]:
            waiting.remove(progress)
            if not is_quiet:
                await invocation.print(f"verify: Service {progress.service_id} converged")
        if waiting and deadline is not None and now >= deadline:
            lines = [progress.describe() for progress in waiting]
            lines.append(
                f"Stopped waiting after {WAIT_LIMIT // SECOND} s; the operation continues."
            )
            raise CommandError("\n".join(lines), TIMED_OUT)
        if deadline is None and not has_reported and now - started >= _REPORT_DELAY:
            stuck = [progress.describe() for progress in waiting if progress.find_obstacle()]
            if has_reported := bool(stuck):
                await invocation.print_error("\n".join([*stuck, _INTERRUPT_HINT]))


class _Progress:
    """The progress of one service towards its desired state."""

    def __init__(self, view: ClusterView, service_id: str) -> None:
        self._view = view
        self.service_id = service_id
        self._has_reported_rollback = False
        self._stable_tasks: Collection[str] | None = None
        self._stable_since: Instant = 0
        self._earlier_failures = {task.id for task in self._list_tasks() if _has_failed(task)}

    @property
    def _service(self) -> ServiceFacts:
        service = self._view.committed.services.get(self.service_id)
        if service is None:
            raise CommandError(f"{FROM_DAEMON}service {self.service_id} not found")
        return service

    def _list_tasks(self) -> list[Task]:
        return list(self._service.tasks.values())

    def take_rollback_message(self) -> str:
        """Return the status message of a rollback when it is first seen, and otherwise ""."""
        update = self._service.update
        if update is None or update.state not in _ROLLBACK_STATES or self._has_reported_rollback:
            return ""
        self._has_reported_rollback = True
        return update.message

    def has_converged(self, now: Instant) -> bool:
        """Observe the service, and return True once it has converged.

        Raises:
            CommandError: The update or its rollback has been paused.
        """
        service = self._service
        self._require_viable_update(service)
        if not service.settled:
            self._stable_tasks = None
            return False
        running = {task.id for task in self._list_tasks() if task.status.state == TaskState.RUNNING}
        if running != self._stable_tasks:
            self._stable_tasks = running
            self._stable_since = now
        # The updater has already monitored the tasks of a completed update.
        is_monitored = service.update is not None and service.update.state == UpdateState.COMPLETED
        return is_monitored or now - self._stable_since >= STABLE_TIME

    def _require_viable_update(self, service: ServiceFacts) -> None:
        if (update := service.update) is None:
            return
        match update.state:
            case UpdateState.PAUSED:
                raise CommandError(f"service update paused: {update.message}")
            case UpdateState.ROLLBACK_PAUSED:
                raise CommandError(f"service rollback paused: {update.message}")

    def find_obstacle(self) -> str:
        """Return the reason why the service makes no progress, or "" if none is known."""
        if not self._view.has_working_leader():
            return "the swarm has no leader"
        if self._stable_tasks is not None:
            return ""
        if forgotten := explain_forgotten_tasks(self._service):
            return forgotten
        for task in reversed(self._list_tasks()):
            if task.desired_state <= TaskState.COMPLETE and task.status.error:
                return task.status.error
            if _has_failed(task) and task.id not in self._earlier_failures:
                return task.status.error or _EXITED
        return ""

    def describe(self) -> str:
        """Return the number of tasks that are done, and the reason why the others are not."""
        service = self._service
        count = service.completed if service.is_job else service.up_to_date
        state = "complete" if service.is_job else "running and up to date"
        summary = f"{service.name}: {count} of {service.required} tasks are {state}"
        reason = self.find_obstacle() or ("the update is in progress" if service.updating else "")
        return f"{summary}: {reason}" if reason else summary


def _has_failed(task: Task) -> bool:
    """Return True if a task has ended on its own, unless it belongs to a job and has succeeded."""
    if task.status.state == TaskState.COMPLETE:
        return task.job_iteration is None
    return task.status.state in (TaskState.FAILED, TaskState.REJECTED)
