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
from simswarm.worlds.sim.machine.checks.refusal import (
    CANNOT_START,
    Refusal,
    build_allocated_port_error,
    build_init_error,
    refuse,
)

MAX_PORT = 65535
_SHARING = refuse(
    "networks",
    "container sharing network namespace with another container or host cannot be connected to "
    "any other network",
)
_NOT_FIRST = refuse(
    "networks", "container cannot be disconnected from host network or connected to host network"
)


def check_extra_hosts(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse an `extra_hosts` entry whose address is not an IP address."""
    for words in map(str.split, config.options.hosts):
        if words[1:] and words[0] != "host-gateway" and not _is_ip_address(words[0]):
            yield refuse("extra_hosts", 'invalid IP address in add-host: "{}"', words[0])


def check_port_numbers(config: ContainerConfig, _: Machine) -> Iterator[Refusal]:
    """Refuse a host-mode port number above 65535."""
    for ports in config.host_ports:
        for port in ports:
            if port > MAX_PORT:
                yield refuse("ports", 'invalid port specification: "{}"', port)


def check_free_ports(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse a host-mode port of a container outside the swarm, which the scheduler can't see."""
    if not machine.bound_ports or machine.list_task_ports is None:
        return
    for port in machine.list_task_ports(config.task):
        if f"{port.published}/{port.protocol}" in machine.bound_ports:
            yield build_allocated_port_error(config.name, port.published)


def check_host_network_at_creation(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse to create a container that uses both the `host` network and another network.

    Only some engine versions check this at creation.
    """
    if _combines_host_with_other_network(config) and not machine.rules.networks_checked_at_start:
        yield _SHARING if config.networks[0] == "host" else _NOT_FIRST


def check_host_network_at_start(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse to start a container that uses both the `host` network and another network.

    Only some engine versions check this at start.
    """
    if _combines_host_with_other_network(config) and machine.rules.networks_checked_at_start:
        yield _SHARING


def check_nameservers(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse a DNS server that is not an IP address."""
    for server in config.options.nameservers:
        if machine.rules.nameservers_are_parsed and not _is_ip_address(server):
            text = 'bad nameserver address {0}: ParseAddr("{0}"): {1}'
            yield refuse("dns", text, server, _format_ip_parse_error(server))


def check_interface_sysctls(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Refuse a sysctl for a network interface, such as `eth0`, that doesn't exist yet.

    This applies to engine versions that add the interfaces only after runc has run.
    """
    for name, _ in config.options.sysctls:
        is_interface_sysctl = re.fullmatch(r"net\.ipv[46]\.(conf|neigh)\.eth\d+\.\w+", name)
        if is_interface_sysctl and machine.rules.interfaces_added_last:
            text = (
                "open sysctl {} file: unsafe procfs detected: "
                "openat2 fsmount:fscontext:proc/./sys/{}: no such file or directory"
            )
            refusal = build_init_error("sysctls", text, name, name.replace(".", "/"))
            yield refusal._replace(exit_code=CANNOT_START)


def _combines_host_with_other_network(config: ContainerConfig) -> bool:
    return "host" in config.networks and len(set(config.networks)) > 1


def _is_ip_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def _format_ip_parse_error(text: str) -> str:
    """Return Go's parse error for an invalid IP address. For IPv6, return a generic error."""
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
