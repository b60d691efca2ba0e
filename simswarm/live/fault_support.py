"""Finds the actions, and the settings of networks and machines, that a live swarm can't act.

A host's kernel acts nearly all of them. Without hosts, each node's transport acts some faults of
links, and a crash is SIGKILL.

Not here: the limits of Docker's own swarm (`docker_swarm/limits.py`), all other parts of a scenario
(`support.py`).
"""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.files.yamltext import Path
from simswarm.live.options import LiveOptions
from simswarm.scenario.model import Cluster, Event, Scenario, actions
from simswarm.scenario.model.cluster import Clock, Network
from simswarm.worlds.live.guest.lan import MTU, VXLAN_BYTES

Finding = tuple[str, Path, str, str]
"""Code, place, message and hint."""

NEEDS_HOSTS = "leave out --engine none"
LARGEST_PACKET = MTU - VXLAN_BYTES
"""In bytes, on the networks of containers."""


def check_faults(scenario: Scenario, options: LiveOptions) -> Iterator[Finding]:
    """Yield the actions and settings that can't be acted (errors), or only in part (warnings)."""
    yield from _settings(scenario.cluster, options)
    for index, event in enumerate(scenario.events):
        yield from _event(event, ("events", index, event.verb), options)


def _event(event: Event, path: Path, options: LiveOptions) -> Iterator[Finding]:
    match event.action.properties.runs:
        case actions.SimulationOnly(reason):
            yield "E401", path, f"'{event.verb}' can't be done live", reason
        case actions.NeedsHosts(requirement) if not options.has_hosts:
            yield "E401", path, f"'{event.verb}' needs {requirement}", NEEDS_HOSTS
        case "raft_only":
            hint = "it works only in a hunt of managers alone"
            yield "E401", path, f"'{event.verb}' can't be done live", hint
    match event.action:
        case actions.Crash() as crash:
            yield from _crash(crash, path, options)
        case actions.Partition(only=tuple()) if not options.has_hosts:
            yield "E401", (*path, "only"), "'only' needs the firewall of a host", NEEDS_HOSTS
        case actions.LinkFault() as link:
            yield from _link(link, path, options)


def _crash(crash: actions.Crash, path: Path, options: LiveOptions) -> Iterator[Finding]:
    if crash.at_effect is not None:
        message = "a real node can't be stopped between two of its effects"
        yield "E401", (*path, "at_effect"), message, "leave it out"
    if options.has_hosts:
        return
    if crash.graceful:
        yield "E401", path, "a node without a host can only be killed", "lose: nothing"
    elif crash.containers == "stop":
        message = "a node without a host has no dockerd that could stop its containers later"
        yield "E401", path, message, "containers: run"
    elif crash.lose == "unsynced" and "lose" in crash.model_fields_set:
        message = "a killed process loses no writes: 'lose: unsynced' acts like 'nothing'"
        yield "W401", path, message, ""


def _link(link: actions.LinkFault, path: Path, options: LiveOptions) -> Iterator[Finding]:
    if link.drop:
        message = "kinds of messages can't be told apart on a real, encrypted link"
        yield "E401", (*path, "drop"), message, "only: raft, gossip or overlay"
    if not options.has_hosts:
        for key in ("only", "burst", "hold", "mtu"):
            if getattr(link, key):
                yield "E401", (*path, key), f"'{key}' needs the firewall of a host", NEEDS_HOSTS
    elif link.mtu is not None and link.mtu >= LARGEST_PACKET:
        message = (
            f"containers on hosts send at most {LARGEST_PACKET} bytes in a packet, so an MTU of "
            f"{link.mtu} would drop none of them"
        )
        yield "E401", (*path, "mtu"), message, f"less than {LARGEST_PACKET}b"


def _settings(cluster: Cluster, options: LiveOptions) -> Iterator[Finding]:
    network: Path = ("cluster", "network")
    if not options.has_hosts:
        if cluster.network not in (Network(profile="lan"), Network(profile="perfect")):
            yield "E402", network, "without hosts, the network is the loopback", NEEDS_HOSTS
        if cluster.between_zones:
            message = "without hosts, all zones are on the loopback"
            yield "E402", ("cluster", "between_zones"), message, NEEDS_HOSTS
    elif cluster.network.profile == "flaky":
        yield "W401", network, "the links of 'flaky' are acted live, but not its slow disks", ""
    for name, settings in cluster.nodes.items():
        if settings.service_time:
            yield "E402", ("cluster", "nodes", name, "service_time"), actions.REAL_STEPS, ""
        if settings.clock != Clock():
            yield "E402", ("cluster", "nodes", name, "clock"), actions.ONE_CLOCK, ""
