"""Implement `docker logs`.

The Engine API's handler follows a log in real time, so this module reads the log itself.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from simswarm.docker.client.dates import LATEST, parse_timestamp
from simswarm.docker.flags import BadValue, Flag, FlagSet, ParsedArguments
from simswarm.docker.units import format_log_time
from simswarm.play.program import FOLLOW_LIMIT, CommandError, Invocation
from simswarm.play.programs.local.command import define_command
from simswarm.play.programs.local.daemon_client import DaemonClient
from simswarm.serve.daemons import LocalContainer
from simswarm.serve.session import WATCH_PERIOD
from simswarm.swarm.base.time import Instant
from simswarm.worlds.sim.machine.containers import OutputLine


class LogSelection(NamedTuple):
    """The lines of a log to print, and their format. Times are on the node's wall clock."""

    tail: int | None = None
    since: Instant = 0
    until: Instant = LATEST
    has_timestamps: bool = False


class LogPrinter:
    """Prints each selected line of a container's log once."""

    def __init__(
        self, invocation: Invocation, container: LocalContainer, selection: LogSelection
    ) -> None:
        self._invocation = invocation
        self._container = container
        self._selection = selection
        self._request = DaemonClient(invocation).request
        tail = selection.tail
        self._lines_read = 0 if tail is None else max(0, len(container.state.log()) - tail)

    async def print_new_lines(self) -> None:
        """Print the lines that the container has logged since the last call."""
        lines = self._container.state.log()[self._lines_read :]
        self._lines_read += len(lines)
        for line in lines:
            write = self._invocation.write_error if line.is_error else self._invocation.write
            for text in self._format_line(line):
                await write(text)

    def _format_line(self, line: OutputLine) -> Sequence[str]:
        at = self._request.host.wall(line.at)
        selection = self._selection
        if not selection.since <= at <= selection.until:
            return ()
        prefix = f"{format_log_time(at)} " if selection.has_timestamps else ""
        content = self._request.state.unmask_payload(line.text.encode())
        texts = (text.decode(errors="surrogateescape") for text in content.splitlines() or [b""])
        return [f"{prefix}{text}\n" for text in texts]


async def _print_logs(invocation: Invocation, parsed: ParsedArguments) -> int:
    client = DaemonClient(invocation)
    playground = invocation.playground
    container = client.find_container(parsed.args[0])
    tail = parsed.last("tail") or ""
    selection = LogSelection(
        # As in Docker, anything but a number selects all lines.
        tail=int(tail[:18]) if tail.isdecimal() else None,
        since=_parse_time(parsed, "since", client.request.wall) or 0,
        until=_parse_time(parsed, "until", client.request.wall) or LATEST,
        has_timestamps=parsed.is_set("timestamps"),
    )
    printer = LogPrinter(invocation, container, selection)
    deadline = invocation.compute_deadline(FOLLOW_LIMIT)
    await printer.print_new_lines()
    while (
        parsed.is_set("follow")
        and client.is_running(container)
        and client.request.wall < selection.until
        and (deadline is None or playground.session.now < deadline)
    ):
        await invocation.wait_for_more(WATCH_PERIOD)
        await printer.print_new_lines()
    return 0


def _parse_time(parsed: ParsedArguments, flag: str, now: Instant) -> Instant | None:
    text = parsed.last(flag)
    try:
        return parse_timestamp(text, now) if text else None
    except BadValue as error:
        raise CommandError(f'invalid value for "{flag}": {error}') from None


LOGS = define_command(
    _print_logs,
    "Print the output of a container",
    FlagSet(
        Flag("details", "switch", supported=False),
        Flag("follow", "switch", "f", help="Keep printing new lines"),
        Flag("since", help="Skip the lines before a timestamp or an age, such as 5m"),
        Flag("tail", shorthand="n", help="Print only this many of the last lines"),
        Flag("timestamps", "switch", "t", help="Start each line with its time"),
        Flag("until", help="Skip the lines after a timestamp or an age"),
    ),
    "CONTAINER",
    (1, 1),
)
