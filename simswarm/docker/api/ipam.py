"""Checks the address ranges of a new network, as Engine 25 and later do.

Source: moby api/types/network/ipam.go.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface

from simswarm.docker.api.errors import ApiError
from simswarm.swarm.base.json_types import JsonObject

_Prefix = IPv4Interface | IPv6Interface


def check_ipam(body: JsonObject) -> None:
    """Validate the IPAM config of a `NetworkCreateRequest`. Raise `ApiError` on problems."""
    configs = body.get("IPAM", {}).get("Config", ())
    problems = [
        text
        for config in configs
        for text in _find_ipam_config_problems(config, ipv6=body["EnableIPv6"])
    ]
    if problems:
        lines = (f"* {text}" if len(problems) > 1 else text for text in problems)
        raise ApiError(400, "\n".join(("invalid network config:", *lines)))


def _parse_prefix(text: str) -> _Prefix | None:
    try:
        return ip_interface(text) if re.search(r"/[0-9]+$", text) else None
    except ValueError:
        return None


def _find_ipam_config_problems(config: JsonObject, *, ipv6: bool) -> Iterator[str]:
    subnet = _parse_prefix(config["Subnet"])
    if subnet is None:
        yield f"invalid subnet {config['Subnet']}: invalid CIDR block notation"
        return
    if subnet.version == 6 and not ipv6:
        return
    if subnet.ip != subnet.network.network_address:
        yield f"invalid subnet {subnet}: it should be {subnet.network}"
    if text := config.get("IPRange"):
        yield from (
            f"invalid ip-range {text}: {reason}" for reason in _find_ip_range_problems(text, subnet)
        )
    if (text := config.get("Gateway")) and (reason := _find_address_problem(text, subnet)):
        yield f"invalid gateway {text}: {reason}"
    for name, text in config.get("AuxiliaryAddresses", {}).items():
        if text and (reason := _find_address_problem(text, subnet)):
            yield f"invalid auxiliary address {name}: {reason}"


def _find_ip_range_problems(text: str, subnet: _Prefix) -> Iterator[str]:
    part = _parse_prefix(text)
    if part is None:
        yield "invalid CIDR block notation"
    elif part.version != subnet.version:
        yield f"parent subnet is an IPv{subnet.version} block"
    else:
        if part.network.prefixlen < subnet.network.prefixlen:
            yield f"CIDR block is bigger than its parent subnet {subnet}"
        if part.ip != part.network.network_address:
            yield f"it should be {part.network}"
        if part.ip not in subnet.network and subnet.ip not in part.network:
            yield f"parent subnet {subnet} doesn't contain ip-range"


def _find_address_problem(text: str, subnet: _Prefix) -> str | None:
    try:
        address = ip_address(text)
    except ValueError:
        return "invalid address"
    if address.version != subnet.version:
        return f"parent subnet is an IPv{subnet.version} block"
    if address not in subnet.network:
        return f"parent subnet {subnet} doesn't contain this address"
    return None
