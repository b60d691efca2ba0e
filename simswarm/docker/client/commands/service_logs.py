"""Implements `docker service logs`, which prints the container output of a service or a task.

    web.1.3c1qsqo69bcl@w1     | started
    web.10.xb1iw5yufs8k@w2    | started

A container's stderr is interleaved with its stdout.

Source: docker/cli cli/command/service/logs.go; moby daemon/cluster/services.go (ServiceLogs); texts
recorded from docker 20.10.24.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from simswarm.docker.client import operations
from simswarm.docker.client.command import CommandContext, NonTerminationReason, Syntax
from simswarm.docker.client.dates import parse_timestamp
from simswarm.docker.client.operations import find_by_name_or_id
from simswarm.docker.client.script import Conversation, Script, conversation, expect_result
from simswarm.docker.errors import FROM_DAEMON, NameNotResolved, Refusal, format_rpc_error
from simswarm.docker.flags import BadValue, Flag, FlagSet, ParsedArguments
from simswarm.docker.units import SHORT_ID, format_log_time
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.objects import Task
from simswarm.swarm.model.specs import Replicated
from simswarm.swarm.wire.control import CallFailed, ListNodes, NodeList
from simswarm.swarm.wire.logs import LogLines, LogOptions, LogSelector, LogsEnded, SubscribeLogs

TTY_TEXT = "tty service logs only supported with --raw"
_STREAM_ERROR = "error from daemon in stream: Error grabbing logs: "
_ENDLESS = NonTerminationReason(
    "docker service logs --follow never terminates", "remove --follow to print the logs so far"
)


class LogsCommand(Value, frozen=True):
    """The `docker service logs` command."""

    parsed: ParsedArguments
    is_following: bool = False

    @property
    def non_termination_reason(self) -> NonTerminationReason | None:
        """The reason why the command never terminates, or None without `--follow`."""
        return _ENDLESS if self.is_following else None

    def start(self, context: CommandContext) -> Conversation:
        """Start the command, which prints the logs of the service or task."""
        return self._print_logs(context.now, [])

    def follow(self, now: Instant, lines: list[str]) -> Conversation:
        """Start the command's script, and append log lines to `lines` as they arrive."""
        return replace(self, is_following=True)._print_logs(now, lines)

    @conversation
    def _print_logs(self, now: Instant, lines: list[str]) -> Script[str]:
        parsed = self.parsed
        name = self.parsed.args[0]
        services = yield from operations.list_services()
        try:
            service = find_by_name_or_id("service", services, name)
        except NameNotResolved as error:
            if error.ambiguous:
                raise
            task = _find_task((yield from operations.list_tasks()), name)
            selector = LogSelector(tasks=(task.id,))
            spec = task.spec
            width = len(str(task.slot))
        else:
            mode = service.spec.mode
            selector = LogSelector(services=(service.id,))
            spec = service.spec.task
            width = len(str(mode.replicas)) if isinstance(mode, Replicated) else 1
        if spec.container.options.tty and not parsed.is_set("raw"):
            raise Refusal(TTY_TEXT)
        options = self._build_log_options(now)
        result = yield ListNodes()
        if isinstance(result, NodeList):
            names = {service.id: service.spec.name for service in services}
            names |= {node.id: node.hostname for node in result.nodes}
            result = yield SubscribeLogs(selector, options)
        while isinstance(result, LogLines):
            lines += format_lines(
                result, {} if parsed.is_set("no-resolve") else names, parsed, width
            )
            result = yield None
        if isinstance(result, CallFailed):
            raise Refusal(
                _STREAM_ERROR + format_rpc_error(result.code, result.message), "\n".join(lines)
            )
        expect_result(result, LogsEnded)
        return "\n".join(lines)

    def _build_log_options(self, now: Instant) -> LogOptions:
        since = self.parsed.last("since")
        try:
            begin = parse_timestamp(since, now) if since else 0
        except BadValue as error:
            raise Refusal(f'invalid value for "since": {error}') from None
        return LogOptions(self.is_following, _parse_tail(self.parsed.last("tail")), max(begin, 0))


def _find_task(tasks: Sequence[Task], id_prefix: str) -> Task:
    matches = [task for task in tasks if id_prefix and task.id.startswith(id_prefix)]
    if not matches:
        raise Refusal(f"no such task or service: {id_prefix}")
    if len(matches) > 1:
        raise Refusal(f"{FROM_DAEMON}task {id_prefix} is ambiguous ({len(matches)} matches found)")
    return matches[0]


def _parse_tail(text: str | None) -> int | None:
    """Parse `--tail`. Return the number of lines to show, or None for all lines."""
    if text in (None, "", "all"):
        return None
    if not re.fullmatch(r"[+-]?[0-9]{1,18}", text):
        raise Refusal(f'{FROM_DAEMON}tail value must be a positive integer or "all"')
    if int(text) < 0:
        raise Refusal(f"{FROM_DAEMON}negative tail values not supported")
    return int(text)


def format_lines(
    logs: LogLines, names: Mapping[str, str], parsed: ParsedArguments, width: int
) -> Iterator[str]:
    """Format the log lines of a task.

    Args:
        logs: The lines, with the IDs of their task, service and node.
        names: Service and node names by ID. An ID without a name is printed as it is.
        parsed: The command's flags, which select the format.
        width: The number of digits of the largest slot, used to align the lines of all tasks.
    """
    prefix = (
        _format_line_details(logs, parsed)
        if parsed.is_set("raw")
        else _format_line_prefix(logs, names, parsed, width)
    )
    for line in logs.lines:
        timestamp = f"{format_log_time(line.at)} " if parsed.is_set("timestamps") else ""
        yield f"{timestamp}{prefix}{line.text}"


def _format_line_prefix(
    logs: LogLines, names: Mapping[str, str], parsed: ParsedArguments, width: int
) -> str:
    task = f"{names.get(logs.service_id, logs.service_id)}.{logs.slot}"
    if not parsed.is_set("no-task-ids"):
        task += f".{logs.task_id if parsed.is_set('no-trunc') else logs.task_id[:SHORT_ID]}"
    padding = " " * (width - len(str(logs.slot)))
    # the prefix already contains all details, so only their trailing space is printed
    details = " " if parsed.is_set("details") else ""
    return f"{task}@{names.get(logs.node_id, logs.node_id)}{padding}    | {details}"


def _format_line_details(logs: LogLines, parsed: ParsedArguments) -> str:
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
