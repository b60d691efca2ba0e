"""The settings that describe a node's machine: its size, boot time, host name and platform."""

import posixpath
import re
from typing import Annotated

from simswarm.scenario.grammar.durations import Span
from simswarm.scenario.grammar.forms import (
    CustomSyntax,
    FrozenModel,
    describe_value,
    get_source_text,
    invalid,
    parse_each,
)
from simswarm.scenario.grammar.quantities import BILLION, Cpus, Memory
from simswarm.scenario.grammar.targets import WORDS
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.values import Value

DEFAULT_CPUS = 4 * BILLION
DEFAULT_MEMORY = 8 * 2**30
"""The default memory of a node, that of a typical virtual machine."""
DEFAULT_BOOT: Duration = 5 * SECOND
"""The default boot time. Source: a Docker 20.10.24 worker, from power-on until ready."""

SYSTEMS = ("linux", "windows")
ARCHITECTURES = (
    "x86_64", "aarch64", "armv7l", "armv6l", "i686",
    "ppc64le", "s390x", "riscv64", "mips64", "loongarch64",
)  # fmt: skip
"""The architectures as nodes report them and constraints compare them (`uname -m`)."""
REPORTED_AS = {
    "amd64": "x86_64",
    "arm64": "aarch64",
    "arm64/v8": "aarch64",
    "arm": "armv7l",
    "armhf": "armv7l",
    "arm/v7": "armv7l",
    "arm/v6": "armv6l",
    "386": "i686",
}
"""Maps the architecture names used by images to the names that nodes report."""


def to_image_architecture(reported: str) -> str:
    """Convert a `uname -m` architecture to the name used by images, such as `amd64`."""
    names = (name for name, architecture in REPORTED_AS.items() if architecture == reported)
    return next(names, reported).partition("/")[0]


class Platform(Value, frozen=True):
    """An operating system and an architecture, as a node reports them."""

    os: str = SYSTEMS[0]
    architecture: str = ARCHITECTURES[0]

    def __str__(self) -> str:
        return f"{self.os}/{self.architecture}"


def _parse_platform(value: object) -> Platform:
    text = get_source_text(value).lower()
    system, _, architecture = text.partition("/")
    if system not in SYSTEMS:
        system = SYSTEMS[0]
        architecture = text
    elif not architecture:
        return Platform(system)
    architecture = REPORTED_AS.get(architecture, architecture)
    if architecture not in ARCHITECTURES:
        hint = "such as linux/arm64, aarch64, linux/arm/v7 or windows/amd64"
        raise invalid("E110", f"{describe_value(value)} is not a valid platform", hint)
    return Platform(system, architecture)


def is_hostname(text: str) -> bool:
    """Return True if `text` is a valid host name."""
    return re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,252}", text) is not None


def _parse_hostname(value: object) -> str:
    if isinstance(value, bool) or value is None or not is_hostname(get_source_text(value)):
        raise invalid(
            "E110", f"{describe_value(value)} is not a valid host name", "such as db01.example.com"
        )
    return get_source_text(value)


_MACHINE_NAME = re.compile(r"[A-Za-z](?:[A-Za-z0-9_-]{0,61}[A-Za-z0-9])?")
"""A host name without dots, because a dot separates service and node in the name of a task."""
_RESERVED_NAMES = (*WORDS, "localhost", "outside")


def _parse_machine_name(value: object) -> str:
    if not isinstance(value, str) or not _MACHINE_NAME.fullmatch(value):
        hint = "use at most 63 letters, digits, '-' and '_', beginning with a letter: worker-2"
        raise invalid("E110", f"{describe_value(value)} is not a valid machine name", hint)
    if value.lower() in _RESERVED_NAMES:
        message = f"a machine can't be called '{value}', because that word is reserved"
        raise invalid("E110", message, f"choose another name, such as {value}1")
    return value


def _parse_machine_names(value: object) -> tuple[str, ...]:
    if not isinstance(value, list | tuple) or not value:
        found = "an empty list" if isinstance(value, list | tuple) else describe_value(value)
        message = f"expected a list of machine names, found {found}"
        raise invalid("E103", message, "such as [node1, node2, node3]")
    names = parse_each(_parse_machine_name, value)
    seen: set[str] = set()
    for index, name in enumerate(names):
        if name.lower() in seen:
            hint = "give each machine a unique name; upper and lower case are equivalent"
            raise invalid("E105", f"the name '{name}' is already in use", hint, item=(index,))
        seen.add(name.lower())
    return names


MachineNames = Annotated[
    tuple[str, ...],
    CustomSyntax(
        _parse_machine_names, list, {"type": "array", "items": {"type": "string"}, "minItems": 1}
    ),
]


def _parse_directory(value: object) -> str:
    if not isinstance(value, str) or not value.startswith("/"):
        raise invalid(
            "E110", f"{describe_value(value)} is not an absolute path", "such as /srv/data"
        )
    return posixpath.normpath(value)


PlatformField = Annotated[
    Platform, CustomSyntax(_parse_platform, str, {"type": "string", "examples": ["linux/arm64"]})
]
Hostname = Annotated[str, CustomSyntax(_parse_hostname, None, {"type": ["string", "integer"]})]
Folder = Annotated[str, CustomSyntax(_parse_directory, None, {"type": "string", "pattern": "^/"})]


class NodeDefaults(FrozenModel):
    """The settings that can be set for all nodes at once. Omitted values are assumed."""

    cpus: Cpus | None = None
    memory: Memory | None = None
    boot: Span | None = None
    """The time from power-on until dockerd responds."""
