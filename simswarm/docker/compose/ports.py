"""Parses the short port syntax of stack files: `80`, `8080:80/udp`, `127.0.0.1:80-82:80-82`.

Source: docker/go-connections nat, docker/cli opts/port.go.
"""

from __future__ import annotations

from simswarm.docker.compose.model import ServicePortConfig
from simswarm.docker.flags import BadValue
from simswarm.docker.values import parse_published_ports


def parse_ports(text: str) -> tuple[ServicePortConfig, ...]:
    """Parse an entry of `ports`.

    Raises:
        BadValue: The entry is not a valid port mapping.
    """
    if "=" in text:
        raise BadValue(f"Invalid containerPort: {text.rpartition(':')[2]}")
    configs = (
        ServicePortConfig("ingress", port.target, port.published, port.protocol)
        for port in parse_published_ports(text, with_host=True)
    )
    return tuple(
        sorted(configs, key=lambda config: (f"{config.target}/{config.protocol}", config.published))
    )


def find_ports_with_host_address(entry: object) -> tuple[str, ...]:
    """Return the port mappings of an entry that binds to a host address, which Swarm ignores.

    They are formatted as in Docker's warning, such as `127.0.0.1:80:80/tcp`.
    """
    address, _, published = str(entry).rpartition(":")[0].rpartition(":")
    if not isinstance(entry, str) or address in ("", "0.0.0.0"):
        return ()
    configs = parse_ports(entry)
    has_single_target = len({config.target for config in configs}) == 1
    names = []
    for config in configs:
        host_port = published if has_single_target else config.published or ""
        names.append(f"{address}:{host_port}:{config.target}/{config.protocol}")
    return tuple(dict.fromkeys(names))
