"""Defines the input of a check, and the assumptions that several checks have in common."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from simswarm.audits.experiments.kinds import Experiment
from simswarm.audits.experiments.observation import Observation
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.services.profiles import Profile
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.constraints import Subject, parse

Observations = Mapping[Experiment, Observation]
_GENERAL_SUBJECTS = (Subject.ROLE, Subject.OS, Subject.ARCHITECTURE)


@dataclass(frozen=True)
class Context:
    """The experiment that a check examines, with the results of all other experiments."""

    setup: Setup
    observations: Observations
    experiment: Experiment

    @property
    def observation(self) -> Observation:
        """The result of the examined experiment."""
        return self.observations[self.experiment]

    @property
    def is_cluster_known(self) -> bool:
        """True if the user has described the cluster."""
        return self.setup.audit_input.is_cluster_known


def list_node_assumptions(context: Context, profile: Profile) -> tuple[str, ...]:
    """Return the assumptions that determine on which nodes a service can run."""
    constraints = profile.spec.task.placement.constraints
    is_certain = context.setup.audit_input.has_known_nodes(profile.spec)
    if is_certain or (profile.is_pinned_by_name and len(profile.nodes) == 1):
        return ()
    if not constraints:
        return ("the swarm has several nodes",)
    return (f"{' and '.join(constraints)} matches {plural(len(profile.nodes), 'node')}",)


def has_assumed_nodes(setup: Setup, profile: Profile) -> bool:
    """Return True if a service selects its nodes by labels or names that the audit has made up."""
    selects_nodes = any(
        constraint.equal and constraint.subject not in _GENERAL_SUBJECTS
        for constraint in parse(profile.spec.task.placement.constraints)
    )
    return selects_nodes and not setup.audit_input.has_known_nodes(profile.spec)


def is_lack_of_room_certain(audit_input: AuditInput, profile: Profile) -> bool:
    """Return True if a task that fits on no eligible node wouldn't fit on the real ones either."""
    is_capacity_known = audit_input.has_known_capacity(profile.spec)
    return is_capacity_known or not profile.is_replicated or len(profile.nodes) == 1


def list_start_assumptions(profile: Profile) -> tuple[str, ...]:
    """Return the assumption about the start-up time of a service, unless that time is known."""
    return () if profile.is_start_time_known else ("a server starts listening after 2 s",)


def list_health_assumptions(profile: Profile) -> tuple[str, ...]:
    """Return the assumption that the image has no health check, unless that is known."""
    is_written = profile.has_health_check or profile.spec.task.container.health is not None
    is_known = is_written or profile.is_image_inspected
    return () if is_known else ("the image has no health check (images.IMAGE.healthy)",)
