"""`docker service logs`: print the output of a service's containers, or of one task's.

    web.1.3c1qsqo69bcl@w1     | started
    web.10.xb1iw5yufs8k@w2    | started

A container's stderr is printed between its other lines.

Source: docker/cli cli/command/service/logs.go; moby daemon/cluster/services.go (ServiceLogs); texts
recorded from docker 20.10.24.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from simswarm.docker.client import operations
from simswarm.docker.client.command import CommandContext, Endless, Syntax
from simswarm.docker.client.dates import parse_timestamp
from simswarm.docker.client.operations import pick
from simswarm.docker.client.script import Conversation, Script, conversation, expect_result
from simswarm.docker.errors import FROM_DAEMON, NameNotResolved, Refusal, rpc_error
from simswarm.docker.flags import BadValue, Flag, FlagSet, Parsed
from simswarm.docker.units import SHORT_ID, log_time
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.objects import Task
from simswarm.swarm.model.specs import Replicated
from simswarm.swarm.wire.control import CallFailed, ListNodes, NodeList
from simswarm.swarm.wire.logs import LogLines, LogOptions, LogSelector, LogsEnded, SubscribeLogs

TTY_TEXT = "tty service logs only supported with --raw"
_STREAM_ERROR = "error from daemon in stream: Error grabbing logs: "
_ENDLESS = Endless(
    "docker service logs --follow never ends by itself", "without --follow it prints what there is"
)


class LogsCommand(Value, frozen=True):
    """`docker service logs`."""

    parsed: Parsed
    follows: bool = False

    @property
    def endless(self) -> Endless | None:
        """None if it ends by itself."""
        return _ENDLESS if self.follows else None

    def start(self, context: CommandContext) -> Conversation:
        """Start the command's script."""
        return self._print(context.now, [])

    def follow(self, now: Instant, lines: list[str]) -> Conversation:
        """Start the command's script, which adds what it prints to `lines`."""
        return replace(self, follows=True)._print(now, lines)

    @conversation
    def _print(self, now: Instant, lines: list[str]) -> Script[str]:
        parsed, name = self.parsed, self.parsed.args[0]
        services = yield from operations.services()
        try:
            service = pick("service", services, name)
        except NameNotResolved as error:
            if error.ambiguous:
                raise
            task = _find_task((yield from operations.tasks()), name)
            selector, spec, width = LogSelector(tasks=(task.id,)), task.spec, len(str(task.slot))
        else:
            mode = service.spec.mode
            selector, spec = LogSelector(services=(service.id,)), service.spec.task
            width = len(str(mode.replicas)) if isinstance(mode, Replicated) else 1
        if spec.container.options.tty and not parsed.is_set("raw"):
            raise Refusal(TTY_TEXT)
        options = self._options(now)
        result = yield ListNodes()
        if isinstance(result, NodeList):
            names = {one.id: one.spec.name for one in services}
            names |= {one.id: one.hostname for one in result.nodes}
            result = yield SubscribeLogs(selector, options)
        while isinstance(result, LogLines):
            lines += format_lines(
                result, {} if parsed.is_set("no-resolve") else names, parsed, width
            )
            result = yield None
        if isinstance(result, CallFailed):
            raise Refusal(_STREAM_ERROR + rpc_error(result.code, result.message), "\n".join(lines))
        expect_result(result, LogsEnded)
        return "\n".join(lines)

    def _options(self, now: Instant) -> LogOptions:
        since = self.parsed.last("since")
        try:
            begin = parse_timestamp(since, now) if since else 0
        except BadValue as error:
            raise Refusal(f'invalid value for "since": {error}') from None
        return LogOptions(self.follows, _tail(self.parsed.last("tail")), max(begin, 0))


def _find_task(tasks: Sequence[Task], wanted: str) -> Task:
    found = [one for one in tasks if wanted and one.id.startswith(wanted)]
    if not found:
        raise Refusal(f"no such task or service: {wanted}")
    if len(found) > 1:
        raise Refusal(f"{FROM_DAEMON}task {wanted} is ambiguous ({len(found)} matches found)")
    return found[0]


def _tail(text: str | None) -> int | None:
    """Return the number of lines from the end; None: all."""
    if text in (None, "", "all"):
        return None
    if not re.fullmatch(r"[+-]?[0-9]{1,18}", text):
        raise Refusal(f'{FROM_DAEMON}tail value must be a positive integer or "all"')
    if int(text) < 0:
        raise Refusal(f"{FROM_DAEMON}negative tail values not supported")
    return int(text)


def format_lines(
    logs: LogLines, names: Mapping[str, str], parsed: Parsed, width: int
) -> Iterator[str]:
    """Format a task's lines.

    Args:
        logs: The lines with the ids of their task, service and node.
        names: Names of services and nodes by id; an unknown id is shown itself.
        parsed: The flags for the format.
        width: Digits of the largest slot, to align the lines of all tasks.
    """
    before = _details(logs, parsed) if parsed.is_set("raw") else _prefix(logs, names, parsed, width)
    for line in logs.lines:
        moment = f"{log_time(line.at)} " if parsed.is_set("timestamps") else ""
        yield f"{moment}{before}{line.text}"


def _prefix(logs: LogLines, names: Mapping[str, str], parsed: Parsed, width: int) -> str:
    task = f"{names.get(logs.service_id, logs.service_id)}.{logs.slot}"
    if not parsed.is_set("no-task-ids"):
        task += f".{logs.task_id if parsed.is_set('no-trunc') else logs.task_id[:SHORT_ID]}"
    padding = " " * (width - len(str(logs.slot)))
    # the details are all in the name already: what is left of them is a space
    details = " " if parsed.is_set("details") else ""
    return f"{task}@{names.get(logs.node_id, logs.node_id)}{padding}    | {details}"


def _details(logs: LogLines, parsed: Parsed) -> str:
    if not parsed.is_set("details"):
        return ""
    ids = {"node": logs.node_id, "service": logs.service_id, "task": logs.task_id}
    return ",".join(f"com.docker.swarm.{kind}.id={id}" for kind, id in ids.items()) + " "


LOGS = Syntax(
    lambda parsed: LogsCommand(parsed, parsed.is_set("follow")),
    FlagSet(
        Flag("follow", "switch", "f"),
        Flag("timestamps", "switch", "t"),
        *(Flag(name, "switch") for name in ("details", "no-resolve", "no-task-ids", "no-trunc")),
        Flag("raw", "switch"),
        Flag("since"),
        Flag("tail", shorthand="n"),
    ),
    1,
    1,
)
