"""Implement `watch`, which repeats a command line in simulated time.

Only the shell can run a command line, so `watch` is a shell function that evaluates the loop that
the program `plan_watch` prints.
"""

from __future__ import annotations

import shlex

from simswarm.docker.flags import Flag, FlagSet, UsageError
from simswarm.play.program import FAILURE, FOLLOW_LIMIT, CommandError, Invocation
from simswarm.play.programs.system import parse_sleep_time
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration

DEFINITIONS = """
watch() { local __code; __code=$(__plan_watch "$@") && eval "$__code"; }
"""
MIN_INTERVAL: Duration = 100 * MILLISECOND
"""The shortest interval, as in procps's `watch`."""
_USAGE = "usage: watch [-n SECONDS] COMMAND…"
_FLAGS = FlagSet(
    Flag("interval", shorthand="n"),
    Flag("differences", "switch", shorthand="d"),
    Flag("no-title", "switch", shorthand="t"),
    interspersed=False,
)


async def plan_watch(invocation: Invocation) -> int:
    """Print the shell loop for `watch [-n SECONDS] COMMAND…`."""
    try:
        parsed = _FLAGS.parse(invocation.arguments)
    except UsageError as error:
        raise CommandError(f"watch: {error.message}\n{_USAGE}") from None
    if not parsed.args:
        raise CommandError(_USAGE)
    interval = max(MIN_INTERVAL, parse_sleep_time("watch", parsed.last("interval") or "2"))
    command = " ".join(parsed.args)
    deadline = invocation.compute_deadline(FOLLOW_LIMIT)
    body = f"(eval {shlex.quote(command)})"
    if invocation.front_end.is_interactive:
        title = shlex.quote(f"Every {interval / SECOND:g}s: {command}   (Ctrl-C stops)")
        body = f"echo {title}; {body}; echo"
    pause = f"__pause_watch {interval} {'' if deadline is None else deadline}"
    await invocation.print(f"while :; do {body}; {pause} || break; done; :")
    return 0


async def pause_watch(invocation: Invocation) -> int:
    """Wait for the next repetition; fail at the deadline. The arguments are in nanoseconds."""
    playground = invocation.playground
    match invocation.arguments:
        case [interval] if interval.isdecimal():
            await invocation.wait_for_more(int(interval))
            return 0
        case [interval, deadline] if interval.isdecimal() and deadline.isdecimal():
            await playground.wait(min(int(interval), int(deadline) - playground.session.now))
            return 0 if playground.session.now < int(deadline) else FAILURE
    raise CommandError(_USAGE)
