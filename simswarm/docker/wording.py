"""Put error messages in the words of a version of docker's client and engine.

    Error: No such network: back   →   Error response from daemon: network back not found

Commands write their errors as Docker 20.10 does, and code that reads errors relies on that.
`reworded` is the last step before a message is shown or recorded.

Source: docker/cli and moby/moby at the tags from v20.10.24 to v29.0.0. Not here: differences in
what a command does (`ClientChoice.is_at_least`, `model/versions.py`).
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from simswarm.docker.api.versions import api_of, reword_engine_error
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.errors import FROM_DAEMON
from simswarm.docker.values import NO_PREFERENCE
from simswarm.swarm.model.versions import Version


class Change(NamedTuple):
    """A message that was changed: the first version with the new words, and a substitution."""

    since: Version
    old: str
    new: str | Callable[[re.Match[str]], str]


def _lower(found: re.Match[str]) -> str:
    return found[0][0].lower() + found[0][1:]


def _port_number(found: re.Match[str]) -> str:
    flag, value, number, reason = found.groups()
    is_target = re.search(rf"(?i)target={re.escape(number)}(,|$)", value)
    side = "target" if is_target else "published"
    return f"{flag}invalid {side} port ({number}): value must be an integer: {reason}"


_OF_A_PORT = r'(invalid argument "(.*)" for "[-p, ]*--publish[-\w]*" flag: )'
_CLIENT = (
    Change(
        (23,),
        r"(?m)Error: No such (\w+): (.*?)(?=, Code: \d+$|$)",
        rf"{FROM_DAEMON}\1 \2 not found",
    ),
    Change((23,), r"invalid size: '\d+(?:\.\d+)? ?([^\d. ]+)'", r"invalid suffix: '\1'"),
    Change(
        (23,),
        r"invalid size: '((?![-+]?(?:\d+\.?\d*|\.\d+)[^\d.]*')[^']*[\d.]) ?[^\d.' ]*'",
        r'strconv.ParseFloat: parsing "\1": invalid syntax',
    ),
    Change((23,), r"unsupported placement preference  \(.*\)", NO_PREFERENCE),
    Change(
        (25,), r"(?<=flag: )(.*) is not an ip address", r"IP address is not correctly formatted: \1"
    ),
    Change((25,), r"Invalid ip address", "invalid IP address"),
    Change((25,), r"Invalid (containerPort|hostPort|proto|ranges)|No port specified", _lower),
    Change((27,), r"Please specify a Compose file", "Specify a Compose file"),
    Change(
        (28,), r'"(docker [\w -]+)" (accepts|requires)(?: exactly)? (.*)\.', r"docker: '\1' \2 \3"
    ),
    Change((28,), r"(?s)\AStatus: (.*), Code: \d+\Z", r"\1"),
    Change((28,), r"Invalid scale specifier|Failed to remove some resources", _lower),
    Change((28, 1), _OF_A_PORT + r"invalid field( key|) (?!')", r"\1invalid field\3: "),
    Change((28, 1), _OF_A_PORT + r'strconv.ParseUint: parsing "(.*)": (.*)', _port_number),
    Change((28, 1), r'missing mandatory field "target"', "missing mandatory field 'target'"),
    Change((28, 1), r"invalid protocol value (.*)", r"invalid protocol value '\1'"),
    Change(
        (28, 1),
        r"invalid publish mode value (.*)",
        r"invalid publish mode value (\1): must be either 'ingress' or 'host'",
    ),
    Change((29,), r"Invalid option (?=.* for flag --resolve-image)", _lower),
    Change((29,), r"Error: (?=no such service)", ""),
)


def reworded(error: str, versions: ClientChoice) -> str:
    """Convert an error of Docker 20.10 to what the chosen client and engine say."""
    if not error:
        return error
    for since, old, new in _CLIENT:
        if versions.is_at_least(*since):
            error = re.sub(old, new, error)
    return reword_engine_error(error, api_of(versions.engine_name))
