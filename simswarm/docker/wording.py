"""Rewrites error messages to match a given version of the Docker client and engine.

    Error: No such network: back   →   Error response from daemon: network back not found

Commands produce the messages of Docker 20.10, and code that inspects errors relies on that.
`reword_for_versions` is applied last, before a message is shown or recorded. Version differences in
behavior are handled with `ClientChoice.is_at_least` and in `model/versions.py`.

Source: docker/cli and moby/moby at the tags from v20.10.24 to v29.0.0.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from simswarm.docker.api.versions import get_default_api, reword_engine_error
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.errors import FROM_DAEMON
from simswarm.docker.values import NO_PREFERENCE
from simswarm.swarm.model.versions import Version


class MessageChange(NamedTuple):
    """A change to an error message: the first client version with it, and a regex substitution."""

    since: Version
    old: str
    new: str | Callable[[re.Match[str]], str]


def _lowercase_first_letter(match: re.Match[str]) -> str:
    return match[0][0].lower() + match[0][1:]


def _reword_port_error(match: re.Match[str]) -> str:
    flag, value, number, reason = match.groups()
    is_target = re.search(rf"(?i)target={re.escape(number)}(,|$)", value)
    side = "target" if is_target else "published"
    return f"{flag}invalid {side} port ({number}): value must be an integer: {reason}"


_PUBLISH_FLAG_ERROR = r'(invalid argument "(.*)" for "[-p, ]*--publish[-\w]*" flag: )'
_CLIENT_CHANGES = (
    MessageChange(
        (23,),
        r"(?m)Error: No such (\w+): (.*?)(?=, Code: \d+$|$)",
        rf"{FROM_DAEMON}\1 \2 not found",
    ),
    MessageChange((23,), r"invalid size: '\d+(?:\.\d+)? ?([^\d. ]+)'", r"invalid suffix: '\1'"),
    MessageChange(
        (23,),
        r"invalid size: '((?![-+]?(?:\d+\.?\d*|\.\d+)[^\d.]*')[^']*[\d.]) ?[^\d.' ]*'",
        r'strconv.ParseFloat: parsing "\1": invalid syntax',
    ),
    MessageChange((23,), r"unsupported placement preference  \(.*\)", NO_PREFERENCE),
    MessageChange(
        (25,), r"(?<=flag: )(.*) is not an ip address", r"IP address is not correctly formatted: \1"
    ),
    MessageChange((25,), r"Invalid ip address", "invalid IP address"),
    MessageChange(
        (25,),
        r"Invalid (containerPort|hostPort|proto|ranges)|No port specified",
        _lowercase_first_letter,
    ),
    MessageChange((27,), r"Please specify a Compose file", "Specify a Compose file"),
    MessageChange(
        (28,), r'"(docker [\w -]+)" (accepts|requires)(?: exactly)? (.*)\.', r"docker: '\1' \2 \3"
    ),
    MessageChange((28,), r"(?s)\AStatus: (.*), Code: \d+\Z", r"\1"),
    MessageChange(
        (28,), r"Invalid scale specifier|Failed to remove some resources", _lowercase_first_letter
    ),
    MessageChange(
        (28, 1), _PUBLISH_FLAG_ERROR + r"invalid field( key|) (?!')", r"\1invalid field\3: "
    ),
    MessageChange(
        (28, 1),
        _PUBLISH_FLAG_ERROR + r'strconv.ParseUint: parsing "(.*)": (.*)',
        _reword_port_error,
    ),
    MessageChange((28, 1), r'missing mandatory field "target"', "missing mandatory field 'target'"),
    MessageChange((28, 1), r"invalid protocol value (.*)", r"invalid protocol value '\1'"),
    MessageChange(
        (28, 1),
        r"invalid publish mode value (.*)",
        r"invalid publish mode value (\1): must be either 'ingress' or 'host'",
    ),
    MessageChange(
        (29,), r"Invalid option (?=.* for flag --resolve-image)", _lowercase_first_letter
    ),
    MessageChange((29,), r"Error: (?=no such service)", ""),
)


def reword_for_versions(error: str, versions: ClientChoice) -> str:
    """Rewrite a Docker 20.10 error message for the chosen client and engine versions."""
    if not error:
        return error
    for since, old, new in _CLIENT_CHANGES:
        if versions.is_at_least(*since):
            error = re.sub(old, new, error)
    return reword_engine_error(error, get_default_api(versions.engine_name))
