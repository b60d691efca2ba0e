"""Implement `wget` and `ping` in a task's container, with the messages and statuses of BusyBox."""

from __future__ import annotations

import getopt
import posixpath
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from statistics import mean
from urllib.parse import urlsplit

from simswarm.play.program import FAILURE, CommandError, Invocation
from simswarm.play.programs.local.curl import curl, parse_url
from simswarm.play.programs.local.senders import DEFAULT_TIMEOUT, TaskSender, format_body
from simswarm.swarm.base.time import HOUR, MILLISECOND, SECOND, Duration
from simswarm.worlds.sim.traffic import requests

_WGET_USAGE = "Usage: wget [-q] [-O FILE] [-T SECONDS] [--spider] [http://]HOST[:PORT][/PATH]"
_PING_USAGE = "Usage: ping [-q] [-c COUNT] [-i SECONDS] [-W SECONDS] [-w SECONDS] HOST"
_WGET_ERRORS = {
    requests.REFUSED: "can't connect to remote host ({address}): Connection refused",
    requests.NO_ROUTE: "can't connect to remote host ({address}): Host is unreachable",
    requests.TIMED_OUT: "download timed out",
    requests.UNKNOWN_HOST: "bad address '{host}'",
    requests.SERVER_ERROR: "server returned error: HTTP/1.1 500 Internal Server Error",
}
_SHORT_FLAGS = {"--quiet": "-q", "--output-document": "-O", "--timeout": "-T"}


async def _wget(invocation: Invocation, sender: TaskSender) -> int:
    long_flags = ["quiet", "output-document=", "timeout=", "tries=", "header=", "spider"]
    options, url = _parse_arguments(invocation, "qO:T:t:U:", long_flags, _WGET_USAGE)
    timeout = _parse_seconds("wget", options.get("-T")) or DEFAULT_TIMEOUT
    try:
        host, port = parse_url(url)
    except CommandError:
        raise CommandError(f"wget: not an http or ftp url: {url}") from None
    parts = urlsplit(url if "://" in url else f"//{url}")
    address = sender.resolve(host)
    if address and "-q" not in options:
        await invocation.print_error(f"Connecting to {parts.netloc} ({address}:{port})")
    outcome = await sender.send(host, port, timeout)
    if outcome.error:
        message = _WGET_ERRORS.get(
            outcome.error, "error getting response: Connection reset by peer"
        )
        raise CommandError(f"wget: {message.format(address=address, host=parts.netloc)}")
    path = options.get("-O") or posixpath.basename(parts.path) or "index.html"
    if "--spider" in options:
        report = "remote file exists"
    elif path == "-":
        await invocation.write(format_body(invocation, outcome))
        report = "written to stdout"
    else:
        if path != "/dev/null":
            sender.save(path, format_body(invocation, outcome))
        report = f"'{path}' saved"
    if "-q" not in options:
        await invocation.print_error(report)
    return 0


async def _ping(invocation: Invocation, sender: TaskSender) -> int:
    options, host = _parse_arguments(invocation, "4nqc:i:W:w:", [], _PING_USAGE)
    if not re.fullmatch("[0-9]{1,9}", count := options.get("-c", "0")):
        raise CommandError(f"ping: invalid number '{count}'")
    interval = max(_parse_seconds("ping", options.get("-i")) or SECOND, 100 * MILLISECOND)
    timeout = _parse_seconds("ping", options.get("-W")) or SECOND
    limit = _parse_seconds("ping", options.get("-w"))
    address = sender.resolve(host.lower())
    if address is None:
        raise CommandError(f"ping: bad address '{host}'")
    await invocation.print(f"PING {host} ({address}): 56 data bytes")
    session = invocation.playground.session
    sent = 0
    times = list[float]()
    start = session.now
    while True:
        outcome = await sender.send(address, "ping", timeout)
        if not outcome.error:
            times.append(outcome.latency / MILLISECOND)
            if "-q" not in options:
                reply = f"64 bytes from {address}: seq={sent} ttl=64 time={times[-1]:.3f} ms"
                await invocation.print(reply)
        sent += 1
        due = max(start + sent * interval, session.now + MILLISECOND)
        is_done = sent == int(count) or 0 < limit <= due - start
        if is_done or not await sender.sleep(due - session.now):
            break
    await invocation.print(
        f"\n--- {host} ping statistics ---\n{sent} packets transmitted, "
        f"{len(times)} packets received, {100 * (sent - len(times)) // sent}% packet loss"
    )
    if times:
        figures = f"{min(times):.3f}/{mean(times):.3f}/{max(times):.3f}"
        await invocation.print(f"round-trip min/avg/max = {figures} ms")
    return 0 if times else FAILURE


def _parse_arguments(
    invocation: Invocation, flags: str, long_flags: Sequence[str], usage: str
) -> tuple[Mapping[str, str], str]:
    """Return the given options by their short names, and the only other argument."""
    try:
        given, hosts = getopt.gnu_getopt(list(invocation.arguments), flags, list(long_flags))
    except getopt.GetoptError as error:
        raise CommandError(f"{error}\n{usage}") from None
    if len(hosts) != 1:
        raise CommandError(f"expected one host\n{usage}")
    return {_SHORT_FLAGS.get(flag, flag): value for flag, value in given}, hosts[0]


def _parse_seconds(program: str, text: str | None) -> Duration:
    """Return the duration of an option, or 0 if it isn't given."""
    if text is None:
        return 0
    if not re.fullmatch(r"[0-9]{1,9}(\.[0-9]*)?|\.[0-9]+", text):
        raise CommandError(f"{program}: invalid number '{text}'")
    return min(round(float(text) * SECOND), HOUR)


NETWORK_PROGRAMS: Mapping[str, Callable[[Invocation, TaskSender], Awaitable[int]]] = {
    "curl": curl,
    "ping": _ping,
    "wget": _wget,
}
"""The programs by name. Each returns its exit status, or raises `CommandError`."""
