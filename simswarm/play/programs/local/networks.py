"""Implement the `docker network` commands that involve built-in networks or local containers.

The simulation keeps all other networks, so creating and removing those is left to the client.
"""

from __future__ import annotations

from functools import partial

from simswarm.docker.api.errors import ApiError
from simswarm.docker.client.commands import GROUPS
from simswarm.docker.client.commands.network import format_network_list
from simswarm.docker.flags import ParsedArguments
from simswarm.play.program import Invocation
from simswarm.play.programs.local.command import (
    PRUNE_FLAGS,
    LocalCommand,
    apply_to_each,
)
from simswarm.play.programs.local.daemon_client import DaemonClient, encode_filters
from simswarm.play.programs.local.inspection import define_inspect_command
from simswarm.play.programs.swarm_commands import run_swarm_command
from simswarm.serve.endpoints.network_views import GATEWAY_BRIDGE


async def _list_networks(invocation: Invocation, parsed: ParsedArguments) -> int:
    query = {"filters": encode_filters(parsed)}
    networks = await DaemonClient(invocation).call("GET /networks", query=query)
    full_ids = parsed.is_set("no-trunc")
    await invocation.print(format_network_list(networks, parsed.list_format, full_ids=full_ids))
    return 0


async def _connect(invocation: Invocation, parsed: ParsedArguments) -> int:
    network, container = parsed.args
    settings: dict[str, object] = {"Aliases": parsed.all("alias")}
    if address := parsed.last("ip"):
        settings["IPAMConfig"] = {"IPv4Address": address}
    body = {"Container": container, "EndpointConfig": settings}
    await DaemonClient(invocation).call("POST /networks/{ref}/connect", network, body=body)
    return 0


async def _disconnect(invocation: Invocation, parsed: ParsedArguments) -> int:
    network, container = parsed.args
    body = {"Container": container}
    await DaemonClient(invocation).call("POST /networks/{ref}/disconnect", network, body=body)
    return 0


async def _remove_networks(invocation: Invocation, parsed: ParsedArguments) -> int:
    client = DaemonClient(invocation)
    local_names = [name for name in parsed.args if await _is_decided_by_daemon(client, name)]
    remove = partial(client.call, "DELETE /networks/{ref:path}")
    status = await apply_to_each(invocation, local_names, remove)
    if other_names := [name for name in parsed.args if name not in local_names]:
        words = ["network", "rm", *(["--force"] if parsed.is_set("force") else []), *other_names]
        status = max(status, await run_swarm_command(invocation, words))
    return status


async def _is_decided_by_daemon(client: DaemonClient, name: str) -> bool:
    """Return True if only the daemon knows the network, or a container that uses it."""
    try:
        network = await client.call("GET /networks/{ref:path}", name)
    except ApiError:
        return False
    return network["Name"] == GATEWAY_BRIDGE or any(
        container.state.running and network["Name"] in container.endpoints
        for container in client.request.daemon.containers.values()
    )


async def _prune_networks(invocation: Invocation, parsed: ParsedArguments) -> int:
    filters = [f"--filter={key}={value}" for key, value in parsed.filters]
    return await run_swarm_command(invocation, ["network", "prune", "--force", *filters])


_SYNTAX = GROUPS["network"].commands
CONNECT = LocalCommand(_SYNTAX["connect"], _connect)
DISCONNECT = LocalCommand(_SYNTAX["disconnect"], _disconnect)
INSPECT = LocalCommand(_SYNTAX["inspect"], define_inspect_command("network").implementation)
LIST = LocalCommand(_SYNTAX["ls"], _list_networks)
PRUNE = LocalCommand(_SYNTAX["prune"]._replace(flags=PRUNE_FLAGS), _prune_networks)
REMOVE = LocalCommand(_SYNTAX["rm"], _remove_networks)
