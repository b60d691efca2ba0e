"""Identifies the causes of a weakness, so that two versions of a stack can be compared.

A cause doesn't depend on messages, durations, node names or the experiment that revealed it. A
weakness also has the causes of the milder weaknesses that it implies. For example, a database
without a volume loses its data when it moves, too. So a partial improvement adds no new cause.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal, NamedTuple

from simswarm.audits.experiments.kinds import Baseline, Experiment, MemoryTest
from simswarm.audits.experiments.weakness import CONSTRAINTS_KEY, Weakness
from simswarm.audits.services.profiles import Profile
from simswarm.scenario.model.audit import Check
from simswarm.swarm.model.specs import RestartCondition


class Cause(NamedTuple):
    """A property of a service that leads to a weakness."""

    kind: Check | Literal["data-in-container", "data-on-node", "placement", "without-fault"]
    """The name of the check, unless several checks or several kinds of causes are involved."""
    subject: str | None = None
    """The affected part, such as a directory. None stands for every part."""

    def includes(self, other: Cause) -> bool:
        """Return True if a service with this cause also has the other cause."""
        return self.kind == other.kind and self.subject in (None, other.subject)


def identify_causes(
    weakness: Weakness, profile: Profile | None, experiment: Experiment
) -> frozenset[Cause]:
    """Return the causes of a weakness.

    By default, the cause is the check together with the weakness's `subjects` or else its `keys`.
    """
    causes: set[Cause] = set()
    if profile is not None:
        match weakness.check:
            case "data-left-behind" if weakness.keys == ("volumes",):
                causes.update(_identify_data_causes(profile))
            case "single-node" | "single-zone" | "single-replica" | "patching":
                causes.update(_identify_placement_causes(weakness, profile))
            case "never-restarted":
                causes.update(_identify_restart_causes(profile))
    if not causes:
        subjects = weakness.subjects or (".".join(weakness.keys),)
        causes.update(Cause(weakness.check, subject) for subject in subjects)
    if weakness.check == "no-room" and not weakness.is_partial:
        causes.add(Cause("no-room", "all tasks"))
    if experiment in (Baseline(), MemoryTest()):
        causes.add(Cause("without-fault", weakness.check))
    return frozenset(causes)


def _identify_data_causes(profile: Profile) -> Iterator[Cause]:
    storage = profile.storage
    if storage.is_volume_missing and not storage.has_data_mount:
        yield from (Cause("data-in-container"), Cause("data-on-node"))
        return
    for directory in storage.data.directories:
        # The program's own directory is the same data, wherever a version puts it.
        subject = "the data directory" if directory.is_exact else directory.path
        is_renamed = storage.lacks_hostname and directory.is_exact
        scope = "container" if is_renamed else directory.location.scope
        if scope == "container":
            yield Cause("data-in-container", subject)
        if scope == "container" or (scope == "node" and profile.may_move):
            yield Cause("data-on-node", subject)


def _identify_placement_causes(weakness: Weakness, profile: Profile) -> Iterator[Cause]:
    yield Cause("placement", "tasks in one zone")
    if weakness.check != "single-zone":
        yield Cause("placement", "tasks on one node")
        if profile.tasks == 1:
            yield Cause("placement", "one task")
    if weakness.keys == CONSTRAINTS_KEY:
        yield Cause("placement", "no other zone")
        if weakness.check != "single-zone":
            yield Cause("placement", "no other node")


def _identify_restart_causes(profile: Profile) -> Iterator[Cause]:
    restart = profile.restart
    if restart.condition == RestartCondition.NONE:
        yield Cause("never-restarted")
    if restart.condition == RestartCondition.ON_FAILURE:
        yield Cause("never-restarted", "condition")
    if restart.max_attempts:
        yield Cause("never-restarted", "max_attempts")
