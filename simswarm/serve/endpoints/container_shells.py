"""Build the shell in which a container runs a client's commands, with its files and its DNS."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.serve.daemons import LocalContainer
from simswarm.serve.endpoints.container_dns import ContainerResolver
from simswarm.serve.endpoints.network_views import get_endpoints
from simswarm.serve.exec_shell import DNS_SERVER, ExecShell
from simswarm.serve.request import ApiRequest
from simswarm.swarm.base.engine import ContainerFile
from simswarm.swarm.base.values import replace
from simswarm.worlds.sim.machine.shell import Shell


def build_container_shell(request: ApiRequest, container: LocalContainer) -> ExecShell:
    """Return a new shell in a container. Secrets and configs have their real content."""
    config = container.state.config
    base = Shell.of(container.state.id, config)
    endpoints = get_endpoints(request, container).values()
    addresses = [endpoint["IPAddress"] for endpoint in endpoints if endpoint["IPAddress"]]
    files = _build_network_files(base.variables["HOSTNAME"], addresses, config.options.hosts) | {
        path: replace(file, data=request.state.unmask_payload(file.data))
        for path, file in base.files.items()
    }
    return ExecShell(
        request.state.mask.reveal(base.variables),
        files,
        stdin=base.stdin,
        directory=config.options.directory or "/",
        resolver=ContainerResolver(request, container),
        addresses=addresses,
        user=config.options.user,
    )


def _build_network_files(
    hostname: str, addresses: Sequence[str], extra_hosts: Sequence[str]
) -> dict[str, ContainerFile]:
    """Return the files that dockerd writes into every container, by path."""
    own_entries = [f"{address}\t{hostname}" for address in addresses]
    contents = {
        "/etc/hostname": [hostname],
        "/etc/hosts": ["127.0.0.1\tlocalhost", *extra_hosts, *own_entries],
        "/etc/resolv.conf": [f"nameserver {DNS_SERVER}", "options ndots:0"],
    }
    return {
        path: ContainerFile(path, "".join(f"{line}\n" for line in lines).encode(), mode=0o644)
        for path, lines in contents.items()
    }
