"""Turns the results of audit experiments into findings.

There is one finding per check and service, taken from the experiment with the worst impact.

Invariant: a finding's scenario is the experiment that has shown it, with an expectation that fails.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import get_args

from simswarm.analysis.audit.checks.context import Context, Observations
from simswarm.analysis.audit.checks.dispatch import find_weaknesses
from simswarm.analysis.audit.checks.weakness import SEVERITIES, Severity, Weakness
from simswarm.analysis.audit.experiments import Experiment, Setup
from simswarm.analysis.audit.observation import Observation
from simswarm.analysis.audit.profiles import Profile
from simswarm.files.problems import Place
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.scenario.model.audit import Check
from simswarm.swarm.base.time import Instant, format_duration

Key = tuple[Check, str | None]


@dataclass(frozen=True)
class Finding:
    """A weakness of a stack, with its cause and a scenario that reproduces it."""

    severity: Severity
    check: Check
    service: str | None
    """The affected service, or None if the finding concerns the whole swarm."""
    message: str
    """The impact of the weakness, as shown to the user."""
    cause: str
    seconds: float
    """The duration of the impact; infinite if the service does not recover automatically."""
    place: Place
    assumptions: tuple[str, ...]
    experiment: Experiment
    scenario: str
    """The YAML source of a scenario that reproduces the finding and fails."""
    at: Instant
    """The time of the fault in that scenario."""
    order: tuple[float, ...]
    """The sort key that puts the worst finding first."""

    @property
    def key(self) -> Key:
        """The check and service, which identify the finding across audits of the same stack."""
        return self.check, self.service

    def is_worse_than(self, other: Finding | None) -> bool:
        """Return True if this finding is more severe than `other`, or if `other` is None."""
        return other is None or SEVERITIES.index(self.severity) < SEVERITIES.index(other.severity)


def build_findings(setup: Setup, observations: Observations) -> list[Finding]:
    """Return the findings derived from the given experiment results, most severe first."""
    weaknesses = [
        (_compute_sort_key(weakness, setup.profiles.get(name or "")), name, weakness, experiment)
        for experiment in observations
        for name, weakness in find_weaknesses(Context(setup, observations, experiment))
    ]
    worst: dict[Key, Finding] = {}
    for order, name, weakness, experiment in sorted(
        weaknesses, key=lambda item: (item[0], item[1] or "")
    ):
        if (weakness.check, name) not in worst:
            observation = observations[experiment]
            worst[weakness.check, name] = Finding(
                severity=weakness.severity,
                check=weakness.check,
                service=name,
                message=weakness.message,
                cause=weakness.cause,
                seconds=weakness.seconds,
                place=setup.audit_input.locate_key(name, *weakness.keys),
                assumptions=weakness.assumptions,
                experiment=experiment,
                scenario=_build_reproducing_scenario(
                    setup, experiment, observation, name, weakness
                ),
                at=observation.fault_at,
                order=order,
            )
    return list(worst.values())


def _compute_sort_key(weakness: Weakness, profile: Profile | None) -> tuple[float, ...]:
    """Return a sort key: severity, then databases, then client-facing services, then check."""
    severity, kind = SEVERITIES.index(weakness.severity), get_args(Check).index(weakness.check)
    if profile is None:
        return severity, False, False, False, kind
    is_minor = weakness.severity == "data" and not profile.storage.is_database
    reach = not profile.serves_clients, profile.route is None
    # Among equal findings, stateless services come first because they are easier to fix.
    return severity, is_minor, *reach, kind, profile.may_hold_state, -weakness.seconds


def _build_reproducing_scenario(
    setup: Setup,
    experiment: Experiment,
    observation: Observation,
    service: str | None,
    weakness: Weakness,
) -> str:
    expectation = weakness.expectation
    if expectation is None:
        assert service is not None
        has_failed_requests = observation.services[service].failing > 0
        expectation = setup.expect_no_failed_requests(experiment) if has_failed_requests else None
        expectation = expectation or setup.expect_availability(experiment, service)
    heading = {"name": f"{weakness.check}-{service or 'swarm'}"[:80], "title": weakness.message}
    end = {"until": format_duration(observation.end)} if observation.has_begun else {}
    experiment_data = {"simswarm": 1, **heading, **setup.build_scenario(experiment), **heading}
    return format_scenario_data(
        {**experiment_data, "seed": observation.seed, **end, "expect": [expectation]}
    )
