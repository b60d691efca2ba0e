"""Implement `curl`, which sends one simulated request from a node or a container.

The model has no HTTP, so the path, method, headers and data of a request have no effect.
"""

from __future__ import annotations

import getopt
import re
from collections.abc import Mapping
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import urlsplit

from simswarm.play.program import USAGE, CommandError, Invocation
from simswarm.play.programs.local.senders import DEFAULT_TIMEOUT, NodeSender, Sender, format_body
from simswarm.swarm.base.time import HOUR, MILLISECOND, SECOND, Duration
from simswarm.worlds.sim.traffic import requests
from simswarm.worlds.sim.traffic.requests import RequestOutcome

HELP = """Usage: curl [OPTIONS] [http://]HOST[:PORT][/PATH]...

Send one simulated request, and print which task responds. HOST is localhost, or the name or
IP address of a node; in a task's container also that of a service or task.

 -f, --fail                    Fail with status 22 if the server reports an error
 -I, --head                    Print only the response headers
 -i, --include                 Print the response headers too
 -m, --max-time SECONDS        Give up after this time (default 5); also --connect-timeout
 -o, --output FILE             Write the response to a file
 -v, --verbose                 Describe the connection
 -w, --write-out FORMAT        Print FORMAT afterwards, with %{http_code} and %{time_total}

Accepted without effect: -s -S -L -k -4 -A -d -H -u -X"""
_OPTIONS = {
    "silent": "s",
    "show-error": "S",
    "location": "L",
    "insecure": "k",
    "ipv4": "4",
    "user-agent=": "A:",
    "data=": "d:",
    "header=": "H:",
    "user=": "u:",
    "request=": "X:",
    "fail": "f",
    "head": "I",
    "include": "i",
    "max-time=": "m:",
    "connect-timeout=": "",
    "output=": "o:",
    "verbose": "v",
    "write-out=": "w:",
    "help": "h",
}
"""Maps each long option to its short form, both in the syntax of `getopt`."""
_DEFAULT_PORTS = {"http": 80, "https": 443}
_USAGE_HINT = "curl: try 'curl --help' for more information"

Options = Mapping[str, str]
"""The given options by their long names. An option without an argument has an empty value."""


class _Server(NamedTuple):
    """The host and port of a URL."""

    host: str
    port: int


async def curl(invocation: Invocation, sender: Sender | None = None) -> int:
    """Request each URL in turn, and return curl's exit status for the last request.

    By default, the current node sends the requests.
    """
    sender = sender or NodeSender(invocation)
    options, urls = _parse_arguments(invocation)
    if "help" in options:
        await invocation.print(HELP)
        return 0
    if not urls:
        raise CommandError(f"curl: no URL specified\n{_USAGE_HINT}", USAGE)
    timeout = _parse_timeout(options)
    status = 0
    for url in urls:
        try:
            await _transfer(invocation, sender, options, parse_url(url), timeout)
            status = 0
        except CommandError as error:
            # Unlike the real curl, also with -s: a student needs to see why a request has failed.
            await invocation.print_error(error.message)
            status = error.status
    return status


def _build_error(status: int, message: str) -> CommandError:
    return CommandError(f"curl: ({status}) {message}", status)


def _parse_arguments(invocation: Invocation) -> tuple[Options, list[str]]:
    try:
        given, urls = getopt.gnu_getopt(
            list(invocation.arguments), "".join(_OPTIONS.values()), list(_OPTIONS)
        )
    except getopt.GetoptError as error:
        raise CommandError(f"curl: {error}\n{_USAGE_HINT}", USAGE) from None
    long_names = {f"-{short[:1]}": name.rstrip("=") for name, short in _OPTIONS.items()}
    return {long_names.get(flag, flag.removeprefix("--")): value for flag, value in given}, urls


def _parse_timeout(options: Options) -> Duration:
    """Return the shorter of `--max-time` and `--connect-timeout`; 0 means that one is not set."""
    limits = []
    for name in ("max-time", "connect-timeout"):
        text = options.get(name, "0")
        if not re.fullmatch(r"[0-9]{1,9}(\.[0-9]*)?|\.[0-9]+", text):
            message = f"curl: option --{name}: expected a number of seconds, found '{text}'"
            raise CommandError(message, USAGE)
        if limit := round(float(text) * SECOND):
            limits.append(min(limit, HOUR))
    return min(limits, default=DEFAULT_TIMEOUT)


def parse_url(url: str) -> _Server:
    """Return the host and port of a URL, or raise `CommandError` with curl's message."""
    malformed = _build_error(3, "URL using bad/illegal format or missing URL")
    try:
        parts = urlsplit(url if re.match(r"\w+://", url) else f"http://{url}")
        host, port = parts.hostname, parts.port
    except ValueError:
        raise malformed from None
    if parts.scheme not in _DEFAULT_PORTS:
        raise _build_error(1, f'Protocol "{parts.scheme}" not supported')
    if not host or port == 0:
        raise malformed
    return _Server(host, port or _DEFAULT_PORTS[parts.scheme])


async def _transfer(
    invocation: Invocation, sender: Sender, options: Options, server: _Server, timeout: Duration
) -> None:
    """Send one request and print its response.

    Raises:
        CommandError: The request has failed.
    """
    if "verbose" in options and (address := sender.resolve(server.host)):
        await invocation.print_error(f"*   Trying {address}:{server.port}...")
    outcome = await sender.send(server.host, server.port, timeout)
    if "verbose" in options and (cause := outcome.root_cause_outcome.cause):
        await invocation.print_error(f"* {cause}")
    status = _get_http_status(outcome)
    has_failed = status is None or (status is not HTTPStatus.OK and "fail" in options)
    if status is not None and not has_failed:
        body = format_body(invocation, outcome)
        await _write_response(invocation, sender, options, status, body)
    await _write_out(invocation, options, status, outcome.latency)
    if has_failed:
        raise _describe_failure(server, outcome)


def _get_http_status(outcome: RequestOutcome) -> HTTPStatus | None:
    """Return the status of the response, or None if there was no response."""
    if outcome.error == requests.SERVER_ERROR:
        return HTTPStatus.INTERNAL_SERVER_ERROR
    return None if outcome.error else HTTPStatus.OK


def _describe_failure(server: _Server, outcome: RequestOutcome) -> CommandError:
    match outcome.error:
        case requests.UNKNOWN_HOST:
            return _build_error(6, f"Could not resolve host: {server.host}")
        case requests.SERVER_ERROR:
            return _build_error(22, "The requested URL returned error: 500")
        case requests.TIMED_OUT:
            milliseconds = outcome.latency // MILLISECOND
            return _build_error(28, f"Connection timed out after {milliseconds} milliseconds")
        case requests.RESET:
            return _build_error(56, "Recv failure: Connection reset by peer")
        case reason:
            place = f"{server.host} port {server.port}"
            return _build_error(7, f"Failed to connect to {place}: {reason.capitalize()}")


async def _write_response(
    invocation: Invocation, sender: Sender, options: Options, status: HTTPStatus, body: str
) -> None:
    headers = (
        f"HTTP/1.1 {status.value} {status.phrase}\n"
        f"Content-Type: text/plain\nContent-Length: {len(body)}\n\n"
    )
    text = headers + body if "include" in options else body
    if "head" in options:
        text = headers
    path = options.get("output", "-")
    if path == "-":
        await invocation.write(text)
    elif path != "/dev/null":
        try:
            sender.save(path, text)
        except OSError as error:
            raise _build_error(23, f"Failed to write {path}: {error.strerror}") from None


async def _write_out(
    invocation: Invocation, options: Options, status: HTTPStatus | None, latency: Duration
) -> None:
    """Print the format string of `--write-out`, if that option is given."""
    code = "000" if status is None else str(status.value)
    replacements = {
        "%{http_code}": code,
        "%{response_code}": code,
        "%{time_total}": f"{latency / SECOND:.6f}",
        "\\n": "\n",
        "\\t": "\t",
    }
    text = options.get("write-out", "")
    for placeholder, value in replacements.items():
        text = text.replace(placeholder, value)
    if text:
        await invocation.write(text)
