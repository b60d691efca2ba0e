"""Implement a node's system commands, such as `hostname`, `date`, `sleep` and `systemctl`."""

from __future__ import annotations

import re
from datetime import UTC, datetime

from simswarm.play.program import CommandError, Invocation, build_not_simulated_error
from simswarm.serve.endpoints.simulation_control import inject_event, parse_event
from simswarm.swarm.base.time import HOUR, MILLISECOND, MINUTE, SECOND, Duration, format_duration

MAX_SLEEP: Duration = HOUR
"""The longest `sleep`. An hour of a small swarm takes about a quarter of a minute to simulate."""
DAEMON_TIMEOUT: Duration = 90 * SECOND
"""The time that systemd gives a service to start or stop."""
SERVICE_INACTIVE = 3
"""The exit status of `systemctl status` for a stopped service."""
_SLEEP_UNITS = {"": SECOND, "s": SECOND, "m": MINUTE, "h": HOUR, "d": 24 * HOUR}
_DOCKER_UNITS = ("docker", "docker.service")


async def hostname(invocation: Invocation) -> int:
    """Print the node's name, or its address with `-i`."""
    match invocation.arguments:
        case [] | ["-s" | "-f" | "--short" | "--fqdn"]:
            await invocation.print(invocation.node)
        case ["-i" | "-I" | "--ip-address" | "--all-ip-addresses"]:
            await invocation.print(invocation.playground.session.addresses.get_ip(invocation.node))
        case _:
            raise CommandError("usage: hostname [-i]; `simswarm play --nodes` names the nodes")
    return 0


async def uname(invocation: Invocation) -> int:
    """Run the shell's `uname` with the node's name."""
    return await invocation.run_builtin("uname", invocation.arguments)


async def date(invocation: Invocation) -> int:
    """Run the shell's `date` on the node's simulated wall clock."""
    playground = invocation.playground
    now = playground.engines.hosts[invocation.node].wall(playground.session.world.t)
    description = "now"
    others = []
    words = iter(invocation.arguments)
    for word in words:
        if option := re.fullmatch(r"(?:-([uR]*)d|--date=?)(.*)", word):
            description = option[2] or next(words, "")
            others += [f"-{flag}" for flag in option[1] or ""]
        elif re.match(r"-[uR]*r|--ref", word):
            raise build_not_simulated_error("the times of files")
        else:
            others.append(word)
    moment = _anchor_date(description, datetime.fromtimestamp(now // SECOND, UTC), now % SECOND)
    return await invocation.run_builtin("date", ["-d", moment, *others])


def _anchor_date(description: str, now: datetime, nanoseconds: int) -> str:
    """Rewrite the value of `date -d` so that it doesn't refer to the real clock."""
    if re.match(r"@|\d{4}-\d\d-\d\d", description):
        return description
    anchor = f"{now:%F %T}.{nanoseconds:09} UTC"
    if description in ("now", "today"):
        return anchor
    description = {"yesterday": "-1 day", "tomorrow": "+1 day"}.get(description, description)
    if offset := re.fullmatch(r"([+-]?)(\d+ +[a-z]+)( +ago)?", description):
        return f"{anchor} {'-' if (offset[1] == '-') != bool(offset[3]) else '+'} {offset[2]}"
    raise CommandError(
        f"date: invalid date '{description}'; expected a form such as '2026-01-31 12:00', "
        "'@1767225600' or '5 minutes ago'"
    )


def parse_sleep_time(program: str, text: str) -> Duration:
    """Parse a time such as `2`, `0.5` or `3m`; `program` is named in the error."""
    match = re.fullmatch(r"([0-9]{1,15}(?:\.[0-9]*)?|\.[0-9]+)([smhd]?)", text)
    if match is None:
        raise CommandError(
            f"{program}: invalid time interval '{text}'; expected seconds, such as 5"
        )
    span = round(float(match[1]) * _SLEEP_UNITS[match[2]])
    if span > MAX_SLEEP:
        raise CommandError(f"{program}: the limit is {format_duration(MAX_SLEEP)}, found '{text}'")
    return span


async def sleep(invocation: Invocation) -> int:
    """Let simulated time pass."""
    if len(invocation.arguments) != 1:
        raise CommandError("usage: sleep SECONDS")
    await invocation.wait(parse_sleep_time("sleep", invocation.arguments[0]))
    return 0


async def systemctl(invocation: Invocation) -> int:
    """Run `systemctl VERB docker`."""
    match [word for word in invocation.arguments if not word.startswith("-")]:
        case [verb, unit] if unit in _DOCKER_UNITS:
            return await _control_daemon(invocation, verb)
    raise build_not_simulated_error("systemctl, except for start|stop|restart|status docker")


async def service(invocation: Invocation) -> int:
    """Run `service docker VERB`."""
    match invocation.arguments:
        case [unit, verb] if unit in _DOCKER_UNITS:
            return await _control_daemon(invocation, verb)
    raise build_not_simulated_error("service, except for docker start|stop|restart|status")


async def _control_daemon(invocation: Invocation, verb: str) -> int:
    node = invocation.node
    host = invocation.playground.engines.hosts[node]
    if verb not in ("start", "stop", "restart", "status", "is-active"):
        raise build_not_simulated_error(f"'{verb}' for docker; use start, stop, restart or status")
    if host.paused:
        state = "frozen" if host.frozen else "paused"
        raise CommandError(f"{node} is {state}; `sim resume {node}` resumes it")
    if verb in ("status", "is-active"):
        await invocation.print("active" if host.up else "inactive")
        return 0 if host.up else SERVICE_INACTIVE
    if verb != "start" and host.up:
        await _switch_daemon(invocation, {"crash": {"target": node, "graceful": True}}, is_up=False)
    if verb != "stop" and not host.up:
        await _switch_daemon(invocation, {"restart": node}, is_up=True)
    return 0


async def _switch_daemon(invocation: Invocation, body: dict[str, object], *, is_up: bool) -> None:
    """Inject an event that starts or stops dockerd, and wait until it has taken effect."""
    playground = invocation.playground
    session = playground.session
    host = playground.engines.hosts[invocation.node]
    await inject_event(session, parse_event(session, body))
    deadline = session.now + DAEMON_TIMEOUT
    while host.up != is_up:
        if session.now >= deadline:
            raise CommandError("Job for docker.service failed because a timeout was exceeded.")
        await playground.wait(100 * MILLISECOND)


async def edit(invocation: Invocation) -> int:
    """Open a file in the front end's editor."""
    paths = [word for word in invocation.arguments if not word.startswith(("-", "+"))]
    if len(paths) != 1:
        raise CommandError("expected the name of one file to edit, such as stack.yml")
    path = invocation.resolve_path(paths[0])
    if invocation.playground.files.is_directory(path):
        raise CommandError(f"{paths[0]} is a directory")
    invocation.front_end.open_editor(path)
    return 0
