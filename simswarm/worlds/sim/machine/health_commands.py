"""Decides from a health check's command whether the check sends a request to its own server.

An unknown program, such as `/healthcheck.sh`, is assumed to send one, because most checks do.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Sequence

from simswarm.swarm.base.engine import HealthCheck

_LOCAL_PROGRAMS = frozenset(
    (
        ":", "[", "[[", "]", "]]", "echo", "exit", "false", "printf", "sleep", "test", "true",
        "awk", "cat", "cut", "date", "df", "find", "grep", "head", "ls", "stat", "tail",
        "hostname", "kill", "netstat", "pgrep", "pidof", "ps", "ss", "touch", "wc",
    )
)  # fmt: skip
"""Programs that inspect only files, processes or the kernel's tables."""
_PREFIX = re.compile(r"!|if|then|else|fi|exec|timeout|(ba|a)?sh|-.*|[0-9.]+s?|\w+=.*")
"""Words that can precede the name of a program, as in `timeout 2 sh -c PROGRAM`."""
_REDIRECTION = re.compile(r"[0-9&]?[<>]+&?\s*[^\s;&|]+")
_SEPARATOR = re.compile(r"[;&|\n`]+|\$\(")
_URL_HOST = re.compile(r"https?://(?:[^/@\s]*@)?([\w.-]+)")
_OWN_HOST = re.compile(r"localhost.*|[0-9.]+")


def is_request_to_server(check: HealthCheck | None) -> bool:
    """Return True if a probe needs a response from the server in its own container.

    Return False for a check that only the image defines, because its timing is unknown.
    """
    if check is None or check.is_off:
        return False
    if not check.test:
        return bool(check.interval)
    script = " ".join(check.test[1:])
    if "/dev/tcp/" in script and "HTTP/" in script:
        return True
    commands = _SEPARATOR.split(_REDIRECTION.sub(" ", re.sub("['\"]", "", script)))
    return any(_needs_response(command.split()) for command in commands)


def _needs_response(words: Sequence[str]) -> bool:
    programs = (posixpath.basename(word) for word in words if not _PREFIX.fullmatch(word))
    program = next(programs, None)
    if program is None or program in _LOCAL_PROGRAMS:
        return False
    if program in ("nc", "ncat") and any(re.fullmatch(r"-\w*z\w*", word) for word in words):
        return False  # The kernel completes the handshake, however busy the server is.
    hosts = _URL_HOST.findall(" ".join(words))
    return not hosts or any(map(_OWN_HOST.fullmatch, hosts))
