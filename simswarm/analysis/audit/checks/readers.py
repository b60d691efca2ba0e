"""Checks whether a service that only reads another service's local data runs on the same node.

Docker creates a missing volume, so on any other node such a service silently reads an empty one. If
the writer itself can move, that is the finding, and its fix pins the readers too.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from simswarm.analysis.audit.checks.context import has_assumed_nodes
from simswarm.analysis.audit.experiments.probe import Probe
from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.analysis.audit.experiments.weakness import CONSTRAINTS_KEY, Weakness
from simswarm.analysis.audit.services.profiles import Profile
from simswarm.analysis.audit.services.storage import Data
from simswarm.swarm.model.constraints import parse


class _Reading(NamedTuple):
    """A service that reads local data whose writers stay on their nodes."""

    reader: Profile
    data: Data
    writers: tuple[Profile, ...]

    @property
    def nodes(self) -> list[str]:
        """The nodes that have the data."""
        return list(
            dict.fromkeys(node for writer in self.writers for node in writer.eligible_nodes)
        )

    @property
    def writer_names(self) -> str:
        """The names of the writers, for messages."""
        return ", ".join(writer.name for writer in self.writers)


def list_reader_probes(setup: Setup) -> Iterator[Probe]:
    """Yield a probe for each service that can run on a node without the data that it reads."""
    for reading in _list_readings(setup):
        can_leave = not set(reading.reader.eligible_nodes) <= set(reading.nodes)
        if can_leave and not _depends_on_assumed_labels(setup, reading):
            yield _build_probe(reading)


def describe_doubtful_readers(setup: Setup) -> Iterator[str]:
    """Yield a "not checked" line for each reader whose pin may or may not select the right node."""
    for reading in _list_readings(setup):
        if _depends_on_assumed_labels(setup, reading):
            yield (
                f"whether {reading.reader.name} runs on the node with the {reading.data} of "
                f"{reading.writer_names}: give them the same constraints, or describe your nodes "
                "with --on"
            )


def _list_readings(setup: Setup) -> Iterator[_Reading]:
    profiles = setup.profiles.values()
    for reader in profiles:
        if not reader.is_replicated:
            continue  # A global service, such as a log shipper, reads whatever each node has.
        for data in reader.storage.read:
            writers = tuple(writer for writer in profiles if data in writer.storage.local)
            can_move = any(
                writer.is_replicated and writer.tasks < len(writer.eligible_nodes)
                for writer in writers
            )
            if writers and not can_move and data not in reader.storage.local:
                yield _Reading(reader, data, writers)


def _depends_on_assumed_labels(setup: Setup, reading: _Reading) -> bool:
    """Return True if only assumed labels decide whether a pinned reader is with the writers."""
    reader = reading.reader
    if len(reader.eligible_nodes) > 1 or len(setup.audit_input.scenario.cluster.machines) == 1:
        return False
    own = set(parse(reader.spec.task.placement.constraints))
    if any(set(parse(writer.spec.task.placement.constraints)) <= own for writer in reading.writers):
        return False
    services = (reader, *reading.writers)
    if all(service.is_pinned_by_name for service in services):
        return False
    return any(has_assumed_nodes(setup, service) for service in services)


def _build_probe(reading: _Reading) -> Probe:
    name, data, writers = reading.reader.name, reading.data, reading.writer_names
    assumptions: tuple[str, ...] = ()
    if data.kind == "directory":
        assumptions = ("the directory is not on shared storage (audit.shared)",)
    weakness = Weakness(
        "data-left-behind",
        f"{name} starts without the data that it reads: {data}",
        f"it can run on other nodes than {writers}, and finds an empty or old copy there",
        CONSTRAINTS_KEY,
        assumptions=assumptions,
        expectation={"placement": {"service": name, "only": reading.nodes}},
        subjects=(str(data),),
    )
    advice = f"give it the same placement constraints as {writers}"
    if own := reading.reader.storage.local:
        advice += f", but first copy its own data to that node: {', '.join(map(str, own))}"
    return Probe(
        service=name,
        description=f"a move of {name} away from the {data}",
        weakness=weakness,
        fix_description=advice,
        other_services=tuple(writer.name for writer in reading.writers),
        events=({"pause_node": reading.nodes}, {"update": {"service": name, "force": True}}),
        needs_absent_nodes=bool(reading.reader.absent_nodes),
    )
