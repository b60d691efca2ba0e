"""Check a container's networks, ports, hosts and name servers.

A task's first network decides its network mode, and `ingress` comes first if a port is published
there.

Source: moby daemon/container_operations.go (updateNetworkSettings), opts/hosts.go,
libnetwork/sandbox_dns_unix.go; Go's net/netip.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterator

from simswarm.swarm.base.engine import ContainerConfig
from simswarm.worlds.sim.machine.checks.machine import Machine
from simswarm.worlds.sim.machine.checks.refusal import CANNOT_START, Refusal, init_error, refuse

MAX_PORT = 65535
_SHARING = refuse(
    "networks",
    "container sharing network namespace with another container or host cannot be connected to "
    "any other network",
)
_NOT_FIRST = refuse(
    "networks", "container cannot be disconnected from host network or connected to host network"
)


def extra_hosts(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse a host whose address is a name."""
    for words in map(str.split, config.options.hosts):
        if words[1:] and words[0] != "host-gateway" and not _is_address(words[0]):
            yield refuse("extra_hosts", 'invalid IP address in add-host: "{}"', words[0])


def port_numbers(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse a port in host mode whose number has more than 16 bits."""
    for ports in config.host_ports:
        for port in ports:
            if port > MAX_PORT:
                yield refuse("ports", 'invalid port specification: "{}"', port)


def host_network_at_creation(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse the host's network beside another one, on engines that connect them one by one."""
    if _mixes_host_network(config) and not machine.rules.networks_checked_at_start:
        yield _SHARING if config.networks[0] == "host" else _NOT_FIRST


def host_network_at_start(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse the host's network beside another one, on engines that take them all at once.

    Unless `host` is the first network, a real engine gives this error or another one at random.
    """
    if _mixes_host_network(config) and machine.rules.networks_checked_at_start:
        yield _SHARING


def nameservers(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse a name server that isn't given by its address."""
    for server in config.options.nameservers:
        if machine.rules.nameservers_are_parsed and not _is_address(server):
            text = 'bad nameserver address {0}: ParseAddr("{0}"): {1}'
            yield refuse("dns", text, server, _address_error(server))


def interface_sysctls(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse a sysctl of `eth0` or the like on engines that add interfaces after runc's work."""
    for name, _ in config.options.sysctls:
        is_of_interface = re.fullmatch(r"net\.ipv[46]\.(conf|neigh)\.eth\d+\.\w+", name)
        if is_of_interface and machine.rules.interfaces_added_last:
            text = (
                "open sysctl {} file: unsafe procfs detected: "
                "openat2 fsmount:fscontext:proc/./sys/{}: no such file or directory"
            )
            refusal = init_error("sysctls", text, name, name.replace(".", "/"))
            yield refusal._replace(exit_code=CANNOT_START)


def _mixes_host_network(config: ContainerConfig) -> bool:
    return "host" in config.networks and len(set(config.networks)) > 1


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def _address_error(text: str) -> str:
    """Return Go's reason why a text is no IP address; for IPv6, a general one."""
    if not re.match(r"[^:]*\.", text):
        return "unable to parse IP"
    if stray := re.search(r"[^0-9.].*", text):
        return f'unexpected character (at "{stray[0]}")'
    if re.search(r"\b0\d", text):
        return "IPv4 field has octet with leading zero"
    fields = text.split(".")
    if any((len(field), field) > (3, "255") for field in fields):
        return "IPv4 field has value >255"
    return f"IPv4 address too {'long' if fields[4:] else 'short'}"
