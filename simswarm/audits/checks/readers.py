"""Checks whether a service that uses another service's local data runs on the same node.

Docker creates a missing volume, so on any other node such a service silently reads an empty one. If
the writer itself can move, that is the finding, and its fix pins the readers too.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations
from typing import NamedTuple

from simswarm.audits.checks.context import has_assumed_nodes
from simswarm.audits.experiments.probe import Probe
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.experiments.weakness import CONSTRAINTS_KEY, Weakness
from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.services.profiles import Profile, build_profiles
from simswarm.scenario.one_shots import find_short_lived_services, infer_one_shots
from simswarm.scenario.programs.storage import Data
from simswarm.swarm.model.constraints import parse
from simswarm.swarm.model.specs import Replicated, ReplicatedJob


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


def describe_unpinned_jobs(setup: Setup, audit_input: AuditInput) -> Iterator[str]:
    """Yield a note for each job that can run away from a pinned service's data.

    `setup` has the audited services, and `audit_input` the complete stack, including its jobs.
    """
    profiles = build_profiles(audit_input)
    one_shots = infer_one_shots(audit_input.scenario).likely_one_shots
    for name in (*find_short_lived_services(audit_input.scenario), *one_shots):
        job = profiles.get(name)
        if job is None or not _is_single_job(job):
            continue
        for writer in setup.profiles.values():
            used = [
                data
                for data in (*job.storage.read, *job.storage.local)
                if data.kind != "unnamed volume"
            ]
            data = next((data for data in used if data in writer.storage.local), None)
            can_leave = not set(job.eligible_nodes) <= set(writer.eligible_nodes)
            if data is not None and can_leave and not _can_move(writer):
                yield (
                    f"the job {name} can run on a node without the {data} of {writer.name}; "
                    f"give it the same constraints as {writer.name}"
                )
                break


def _is_single_job(profile: Profile) -> bool:
    """Return False for a global job, and for a service that is merely scaled to 0 replicas."""
    if profile.spec.mode == Replicated(0):
        return any(key.startswith("swarm.cronjob.") for key, _ in profile.spec.labels)
    return isinstance(profile.spec.mode, Replicated | ReplicatedJob)


def list_separate_files_assumptions(setup: Setup) -> Iterator[str]:
    """Yield an assumption for services that write to the same local path on different nodes."""
    groups: dict[Data, dict[str, None]] = {}
    for first, second, data in _list_separated_writers(setup):
        groups.setdefault(data, {}).update(dict.fromkeys((first.name, second.name)))
    for data, names in groups.items():
        yield (
            f"assumed that {', '.join(names)} don't need each other's files: each node has its "
            f"own {data}"
        )


def _list_separated_writers(setup: Setup) -> Iterator[tuple[Profile, Profile, Data]]:
    """Yield the pairs of services that write to the same local data on different nodes."""
    # A writer that can move has a finding, and a database needs a directory of its own anyway.
    writers = [
        profile
        for profile in setup.profiles.values()
        if profile.eligible_nodes and not _can_move(profile)
        if profile.storage.can_share_files and not profile.quorum
    ]
    for first, second in combinations(writers, 2):
        for data in first.storage.local:
            if data in second.storage.local and data not in first.storage.unnamed:
                is_uncertain = _depends_on_assumed_labels(setup, _Reading(first, data, (second,)))
                is_uncertain &= _depends_on_assumed_labels(setup, _Reading(second, data, (first,)))
                if is_uncertain or set(first.eligible_nodes) != set(second.eligible_nodes):
                    yield first, second, data
                    break


def _can_move(profile: Profile) -> bool:
    return profile.is_replicated and profile.tasks < len(profile.eligible_nodes)


def _list_readings(setup: Setup) -> Iterator[_Reading]:
    profiles = setup.profiles.values()
    for reader in profiles:
        if not reader.is_replicated:
            continue  # A global service, such as a log shipper, reads whatever each node has.
        for data in reader.storage.read:
            writers = tuple(writer for writer in profiles if data in writer.storage.local)
            can_move = any(map(_can_move, writers))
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
    name = reading.reader.name
    data = reading.data
    writers = reading.writer_names
    assumptions: tuple[str, ...] = ()
    if data.kind == "directory":
        assumptions = ("the directory is not on shared storage (audit.shared)",)
    weakness = Weakness(
        "data-left-behind",
        f"{name} can start without the data that it reads: {data}",
        f"it can run on other nodes than {writers}, and finds an empty or old copy there",
        CONSTRAINTS_KEY,
        assumptions=assumptions,
        expectation={"placement": {"service": name, "only": reading.nodes}},
        subjects=(str(data),),
    )
    advice = f"give it the same placement constraints as {writers}"
    if len(reading.nodes) > 1:
        advice += ", once those tasks are on one node or share their storage"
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
