"""Answer the requests of a docker command directly, without making the command an event.

While the node can reach a leader, reading takes no time and leaves the simulation unchanged. Any
other request is sent through the simulated network, and recorded as a `call` event.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import TypeAlias

from simswarm.docker.api.errors import ApiError
from simswarm.docker.client import Command, Conversation, Done
from simswarm.docker.client.commands.events import EventsCommand
from simswarm.docker.client.commands.service_logs import LogsCommand
from simswarm.docker.wording import reword_for_versions
from simswarm.play.program import FOLLOW_LIMIT, Invocation
from simswarm.play.programs.docker_daemon import require_daemon
from simswarm.runner.events.client import ScenarioContext
from simswarm.scenario.model import actions
from simswarm.serve.node_control import NodeControl
from simswarm.serve.session import WATCH_PERIOD
from simswarm.serve.task_logs import TaskLogs
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.wire.control import CallFailed, LocalRequest, Request, Result
from simswarm.swarm.wire.events import EventBatch, FollowEvents, SwarmEvent
from simswarm.swarm.wire.logs import LogLines, SubscribeLogs

_Poll: TypeAlias = Callable[[], Iterator[Result]]
"""A function that returns the results that a stream has produced since the last call."""


async def run_unrecorded(invocation: Invocation, command: Command, action: actions.Docker) -> Done:
    """Run a command, and return its result. `action` provides its files and variables."""
    runner = invocation.playground.session.runner
    context = ScenarioContext(runner.world, runner.state, action, runner.scenario)
    return await _Dialogue(invocation, action.command).run(command.start(context), [])


async def stream_output(
    invocation: Invocation, command: LogsCommand | EventsCommand, line: str
) -> Done:
    """Print logs or events as they arrive, and return the command's error, if any.

    In a script, the command ends successfully after `FOLLOW_LIMIT`.
    """
    if isinstance(command, LogsCommand) and not command.is_following:
        return await run_unrecorded(invocation, command, actions.Docker(command=line))
    lines: list[str] = []
    conversation = command.follow(invocation.playground.session.wall, lines)
    done = await _Dialogue(invocation, line).run(conversation, lines)
    await _print_and_clear(invocation, lines)
    return done


async def _print_and_clear(invocation: Invocation, lines: list[str]) -> None:
    if lines:
        await invocation.write("".join(f"{line}\n" for line in lines))
        lines.clear()


class _Dialogue:
    """The exchange of one command's requests and results with a node."""

    def __init__(self, invocation: Invocation, line: str) -> None:
        self._invocation = invocation
        self._playground = invocation.playground
        self._control = NodeControl(self._playground.engines, invocation.node)
        self._text = f"docker {line}"
        self._results: deque[Result] = deque()
        self._poll: _Poll | None = None

    async def run(self, conversation: Conversation, lines: list[str]) -> Done:
        """Run a conversation, and print the `lines` that it appends while waiting for a stream."""
        session = self._playground.session
        deadline = self._invocation.compute_deadline(FOLLOW_LIMIT)
        step = conversation.start()
        while not isinstance(step, Done):
            if step is not None:
                await self._send(step)
            while not self._results:
                assert self._poll is not None, "only a stream has several results"
                await _print_and_clear(self._invocation, lines)
                if deadline is not None and session.now >= deadline:
                    return Done("", "")
                await self._invocation.wait_for_more(WATCH_PERIOD)
                await require_daemon(self._invocation)
                self._results.extend(self._poll())
            step = conversation.on_result(self._results.popleft())
        versions = session.runner.state.versions
        output = "" if lines else step.output  # It repeats the lines that are not printed yet.
        return replace(step, output=output, error=reword_for_versions(step.error, versions))

    async def _send(self, request: Request | LocalRequest) -> None:
        """Queue the result of a request, or the first results of a stream."""
        try:
            if isinstance(request, SubscribeLogs):
                # `TaskLogs` compares `since` with real time, as the clients of `serve` need.
                unlimited = replace(request, options=replace(request.options, since=0))
                logs = self._control.subscribe_to_logs(unlimited)
                self._poll = partial(self._read_logs, logs, request.options.since)
                self._results.extend(self._poll())
            elif isinstance(request, FollowEvents):
                self._poll = self._follow_events(request)
            else:
                result = await self._control.send(request, self._text, may_take_time=True)
                self._results.append(self._playground.session.runner.mask.reveal(result))
        except ApiError as error:
            await require_daemon(self._invocation)
            self._results.append(CallFailed(Unavailable.code, error.message))

    def _read_logs(self, logs: TaskLogs, since: Instant) -> Iterator[Result]:
        """Yield the new log lines, with the real content of any secret that they show."""
        unmask = self._playground.engines.state.unmask_payload
        for result in logs.read():
            if not isinstance(result, LogLines):
                yield result
                continue
            lines = (
                replace(line, text=text.decode(errors="surrogateescape"))
                for line in result.lines
                if line.at >= since
                for text in unmask(line.text.encode()).splitlines() or [b""]
            )
            yield replace(result, lines=tuple(lines))

    def _follow_events(self, period: FollowEvents) -> _Poll:
        """Queue the past events of a period, and return the function that polls for later ones."""
        node = self._control.node
        session = self._playground.session
        commits = node.events.commits

        def build_batch(events: Sequence[SwarmEvent]) -> EventBatch:
            if period.until is None:
                return EventBatch(tuple(events))
            in_period = tuple(event for event in events if event.at <= period.until)
            return EventBatch(in_period, last=session.wall >= period.until)

        def poll() -> Iterator[Result]:
            nonlocal commits
            if self._control.node is not node:
                yield CallFailed("", "the Docker daemon has restarted")
                return
            batch = build_batch(node.events.list_events_after(commits))
            commits = node.events.commits
            if batch.events or batch.last:
                yield batch

        self._results.append(build_batch(node.events.list_past_events(period)))
        return poll
