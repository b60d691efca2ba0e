"""Report the faults and the network and machine settings that a live swarm can't reproduce.

A host's kernel can inject nearly all faults. With `--engine none`, each node's transport injects
some link faults, and a crash is a SIGKILL.

The limits of Docker's own swarm are checked in `docker_swarm/limits.py`, and all other parts of a
scenario in `support.py`.
"""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.files.yamltext import Path
from simswarm.live.options import LiveOptions
from simswarm.scenario.memory_usage import find_image_memory_settings
from simswarm.scenario.model import Cluster, Event, Scenario, actions
from simswarm.scenario.model.cluster import Clock, Network
from simswarm.worlds.live.guest.lan import MTU, VXLAN_BYTES

Finding = tuple[str, Path, str, str]
"""A problem in a scenario: (code, path in the scenario, message, hint)."""

NEEDS_HOSTS = "leave out --engine none"
LARGEST_PACKET = MTU - VXLAN_BYTES
"""The maximum packet size on container networks, in bytes."""


def check_faults(scenario: Scenario, options: LiveOptions) -> Iterator[Finding]:
    """Yield errors for unsupported faults and settings, and warnings for partial support."""
    yield from _check_settings(scenario.cluster, options)
    for path in find_image_memory_settings(scenario):
        message = "an image's 'memory' is not supported in live runs"
        yield "E402", path, message, actions.SHARED_MEMORY
    for index, event in enumerate(scenario.events):
        yield from _check_event(event, ("events", index, event.verb), options)


def _check_event(event: Event, path: Path, options: LiveOptions) -> Iterator[Finding]:
    match event.action.properties.runs:
        case actions.SimulationOnly(reason):
            yield "E401", path, f"'{event.verb}' is not supported in live runs", reason
        case actions.RequiresNodeContainers(requirement) if not options.has_hosts:
            yield "E401", path, f"'{event.verb}' needs {requirement}", NEEDS_HOSTS
        case "raft_only":
            hint = "this event is supported only in a hunt that simulates just the managers"
            yield "E401", path, f"'{event.verb}' is not supported in live runs", hint
    match event.action:
        case actions.Docker(input=str()):
            hint = "run the scenario in a simulation, or leave this event out"
            yield "E401", (*path, "input"), "'input' is not supported in live runs", hint
        case actions.Crash() as crash:
            yield from _check_crash_support(crash, path, options)
        case actions.Partition(only=tuple()) if not options.has_hosts:
            yield "E401", (*path, "only"), "'only' is not supported with --engine none", NEEDS_HOSTS
        case actions.LinkFault() as link:
            yield from _check_link_fault(link, path, options)


def _check_crash_support(
    crash: actions.Crash, path: Path, options: LiveOptions
) -> Iterator[Finding]:
    if crash.at_effect is not None:
        message = (
            "'at_effect' is not supported live: a real node can't crash in the middle of a step"
        )
        yield "E401", (*path, "at_effect"), message, "leave it out"
    if options.has_hosts:
        return
    if crash.graceful:
        yield (
            "E401",
            path,
            "a graceful shutdown is not supported with --engine none",
            "lose: nothing",
        )
    elif crash.containers == "stop":
        message = "with --engine none, there is no dockerd to stop the containers later"
        yield "E401", path, message, "containers: run"
    elif crash.lose == "unsynced" and "lose" in crash.model_fields_set:
        message = "a killed process loses no writes: 'lose: unsynced' acts like 'nothing'"
        yield "W401", path, message, ""


def _check_link_fault(
    link: actions.LinkFault, path: Path, options: LiveOptions
) -> Iterator[Finding]:
    if link.drop:
        message = "'drop' is not supported live: a real, encrypted link hides the message types"
        yield "E401", (*path, "drop"), message, "only: raft, gossip or overlay"
    if not options.has_hosts:
        for key in ("only", "burst", "hold", "mtu"):
            if getattr(link, key):
                yield (
                    "E401",
                    (*path, key),
                    f"'{key}' is not supported with --engine none",
                    NEEDS_HOSTS,
                )
    elif link.mtu is not None and link.mtu >= LARGEST_PACKET:
        message = (
            f"containers on hosts send at most {LARGEST_PACKET} bytes in a packet, so an MTU of "
            f"{link.mtu} would drop none of them"
        )
        yield "E401", (*path, "mtu"), message, f"less than {LARGEST_PACKET}b"


def _check_settings(cluster: Cluster, options: LiveOptions) -> Iterator[Finding]:
    network: Path = ("cluster", "network")
    if not options.has_hosts:
        if cluster.network not in (Network(profile="lan"), Network(profile="perfect")):
            yield (
                "E402",
                network,
                "network profiles can't be emulated with --engine none",
                NEEDS_HOSTS,
            )
        if cluster.between_zones:
            message = "links between zones can't be emulated with --engine none"
            yield "E402", ("cluster", "between_zones"), message, NEEDS_HOSTS
    elif cluster.network.profile == "flaky":
        yield "W401", network, "the links of 'flaky' are emulated live, but not its slow disks", ""
    for name, settings in cluster.nodes.items():
        if settings.service_time:
            yield (
                "E402",
                ("cluster", "nodes", name, "service_time"),
                actions.REAL_PROCESSING_TIME,
                "",
            )
        if settings.clock != Clock():
            yield "E402", ("cluster", "nodes", name, "clock"), actions.SHARED_CLOCK, ""
