"""Resolve the Docker contexts in the `--on` option to the machines that run a live swarm.

Invariants:
    I1. Only `--on` leads to another machine. The current context is ignored, and a `DOCKER_HOST`
        that isn't a Unix socket is refused.
    I2. The socket of a live swarm is never taken for a machine.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Sequence
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

from simswarm.live.hosts.plan import MachineRecord
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.contexts import DEFAULT_CONTEXT, LOCAL_SOCKET, get_context_variables
from simswarm.worlds.live.docker import connect, translate_engine_errors

CONNECT_SECONDS = 20
"""The timeout for an engine's first response."""
_UNIX = "unix://"


def find_machines(on: Sequence[str]) -> tuple[MachineRecord, ...]:
    """Identify the engines listed in `--on`, or the local engine if the list is empty.

    Each entry is `CONTEXT` or `CONTEXT=ADDRESS`.

    Raises:
        Unavailable: an entry is wrong, its engine doesn't respond, or two name the same engine.
    """
    found: dict[tuple[str, str], MachineRecord] = {}
    for record in [parse_machine_entry(entry) for entry in on] or [parse_machine_entry("")]:
        try:
            with connect_to_engine(record) as client:
                info = client.info()
        except Unavailable as error:
            hint = "" if on else ". To use a remote engine, pass its Docker context with --on"
            raise Unavailable(f"{error.message}{hint}") from None
        identity = info["ID"], info["Name"]  # The clones of a virtual machine have one id.
        if identity in found:
            raise Unavailable(
                f"--on: {found[identity].name} and {record.name} are the same engine; "
                f"list each machine only once"
            )
        found[identity] = replace(record, engine_id=info["ID"], architecture=info["Architecture"])
    return tuple(found.values())


@contextlib.contextmanager
def connect_to_engine(machine: MachineRecord) -> Iterator[Any]:
    """Yield a client for an engine, and raise its errors as `Unavailable`, with its name."""
    try:
        client = connect(dict(machine.variables), CONNECT_SECONDS)
        with contextlib.closing(client), translate_engine_errors():
            yield client
    except Unavailable as error:
        raise Unavailable(f"{machine.name}: {error.message}") from None


def parse_machine_entry(entry: str) -> MachineRecord:
    """Parse one `--on` value without connecting to the machine; "" means the local machine.

    Raises:
        Unavailable: the entry is wrong, or leads where hosts must not be started.
    """
    context, has_address, address = entry.partition("=")
    if has_address and not (context and _is_ipv4(address)):
        raise Unavailable(f"--on {entry}: write CONTEXT or CONTEXT=ADDRESS, with an IPv4 address")
    variables = get_context_variables(context or DEFAULT_CONTEXT)
    is_default = context in ("", DEFAULT_CONTEXT)
    if is_default and variables["DOCKER_HOST"] == os.environ.get("SIMSWARM_LIVE_HOST"):
        variables = {"DOCKER_HOST": LOCAL_SOCKET}
    url = variables["DOCKER_HOST"]
    if url.startswith(_UNIX):
        path = Path(url.removeprefix(_UNIX))
        if _belongs_to_live_swarm(path):
            hint = "unset DOCKER_HOST" if is_default else "name another context"
            raise Unavailable(f"{url} is the socket of a live swarm, not of a machine: {hint}")
        variables = {"DOCKER_HOST": f"{_UNIX}{path.absolute()}"}
    elif not context:
        raise Unavailable(
            f"DOCKER_HOST is {url}, which may be another machine. To start hosts there, pass "
            f"--on {DEFAULT_CONTEXT}; to use the local engine, unset DOCKER_HOST"
        )
    return MachineRecord(context, tuple(variables.items()), address=address)


def _is_ipv4(text: str) -> bool:
    try:
        return not IPv4Address(text).is_unspecified
    except ValueError:
        return False


def _belongs_to_live_swarm(socket: Path) -> bool:
    folder = Path(os.path.realpath(socket)).parent
    return folder.name == "sockets" and os.path.lexists(folder.parent / "swarm.json")
