"""Finds the servers whose command makes them listen where their clients don't connect."""

from __future__ import annotations

import re
from collections.abc import Iterator

from simswarm.analysis.audit.checks.settings import Setting, list_arguments
from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.analysis.audit.services.profiles import Profile
from simswarm.scenario.reachability import find_required_hosts
from simswarm.scenario.services import KnownService

_LISTEN_FLAG = re.compile(
    r"-b|-l|--host|(--)?(web\.)?(bind|listen)([-_](ip|addr|address|addresses))?"
)
"""Matches flags such as Redis's `--bind`, and PostgreSQL's parameter `listen_addresses`."""
_LOOPBACK = re.compile(r"(tcp:/*)?(localhost|127(\.\d+){3}|\[?::1\]?)(:\d+)?")
_PORT_FLAGS = ("-p", "--port", "port")
"""The flags, and PostgreSQL's parameter, with which the well-known servers set their port."""
_ADDRESS = re.compile(r"\d+(\.\d+){3}|\*|::")


def describe_loopback_servers(setup: Setup) -> Iterator[str]:
    """Yield a "not checked" line for each server with clients that listens only on localhost.

    It isn't a finding, because another process in the container may forward the requests.
    """
    called = {
        server.name
        for caller in setup.services
        for mention in find_required_hosts(caller, setup.services)
        for server in setup.services.resolve_from_caller(mention.host, caller)
        if server is not caller
    }
    for name, profile in setup.profiles.items():
        has_clients = profile.route is not None or name in called
        if has_clients and not profile.uses_host_network and (flag := _find_loopback_flag(profile)):
            yield (
                f"whether clients reach {name}: with {flag.name} {flag.value}, it accepts only "
                "connections from its own container; use 0.0.0.0"
            )


def _find_loopback_flag(profile: Profile) -> Setting | None:
    """Return a flag that names a listen address, if all such addresses are loopback addresses."""
    arguments = list_arguments(profile)
    flags = [argument for argument in arguments if _LISTEN_FLAG.fullmatch(argument.name)]
    addresses = [address for flag in flags for address in flag.value.split(",")]
    # A flag can take several words, as in `--bind 127.0.0.1 10.0.0.5`.
    addresses += [argument.value for argument in arguments if _ADDRESS.fullmatch(argument.value)]
    return flags[0] if flags and all(map(_LOOPBACK.fullmatch, addresses)) else None


def describe_moved_ports(setup: Setup) -> Iterator[str]:
    """Yield a "not checked" line for each client that doesn't name its server's custom port."""
    for caller in setup.services:
        for mention in find_required_hosts(caller, setup.services):
            for server in setup.services.resolve_from_caller(mention.host, caller):
                profile = setup.profiles.get(server.name)
                port = None if profile is None or server is caller else _find_custom_port(profile)
                if port is not None and not _may_use_port(caller, mention.address, port):
                    yield (
                        f"whether {caller.name} reaches {server.name} ({mention.evidence}): "
                        f"{server.name} listens on port {port}, but {caller.name} seems to use "
                        "another port"
                    )


def _find_custom_port(profile: Profile) -> str | None:
    """Return the port that a well-known server's command sets, unless that is its default port."""
    data = profile.storage.data
    if data.image.port is None or not data.runs_server:
        return None
    for name, value in list_arguments(profile):
        # Port 0 turns the plain listener off, as Redis does for TLS.
        if name in _PORT_FLAGS and value.isdecimal() and int(value) not in (0, data.image.port):
            return value
    return None


def _may_use_port(caller: KnownService, address: str, port: str) -> bool:
    """Return True if an address has a port, or has none and the client may set it elsewhere."""
    if (written := address.rpartition(":")[2]).isdecimal():
        return written == port
    container = caller.spec.task.container
    settings = " ".join((*container.env, *container.command, *container.args))
    return port in settings or bool(container.configs)
