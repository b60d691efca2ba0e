"""The order in which Docker's DNS server searches a container's networks for a name.

Source: libnetwork sandbox.go (ResolveName).
"""

from collections.abc import Mapping


def list_lookups(name: str, networks: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return the pairs (network id, name) to try: the name on each network, then `NAME.NETWORK`.

    Args:
        name: The name in the query, in lower case and without a trailing dot.
        networks: The ids of the container's networks, by name.
    """
    lookups = [(network_id, name) for network_id in networks.values()]
    for network, network_id in networks.items():
        suffix = f".{network.lower()}"
        if name.endswith(suffix):
            lookups.append((network_id, name.removesuffix(suffix)))
    return lookups
