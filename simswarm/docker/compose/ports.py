"""Published ports in their short form: `80`, `8080:80/udp`, `127.0.0.1:8000-8002:80-82`.

Source: docker/go-connections nat, docker/cli opts/port.go.
"""

from __future__ import annotations

from simswarm.docker.compose.model import ServicePortConfig
from simswarm.docker.flags import BadValue
from simswarm.docker.values import ports


def parse_ports(text: str) -> tuple[ServicePortConfig, ...]:
    """Parse an entry of `ports`.

    Raises:
        BadValue: it is no port.
    """
    if "=" in text:
        raise BadValue(f"Invalid containerPort: {text.rpartition(':')[2]}")
    found = (
        ServicePortConfig("ingress", one.target, one.published, one.protocol)
        for one in ports(text, with_host=True)
    )
    return tuple(sorted(found, key=lambda one: (f"{one.target}/{one.protocol}", one.published)))


def ignored_addresses(entry: object) -> tuple[str, ...]:
    """Return the ports of an entry with an address of the host, which Swarm ignores, as docker
    names them: `127.0.0.1:80:80/tcp`."""
    address, _, published = str(entry).rpartition(":")[0].rpartition(":")
    if not isinstance(entry, str) or address in ("", "0.0.0.0"):
        return ()
    found = parse_ports(entry)
    is_one = len({one.target for one in found}) == 1
    names = (
        f"{address}:{published if is_one else one.published or ''}:{one.target}/{one.protocol}"
        for one in found
    )
    return tuple(dict.fromkeys(names))
