"""Turns observations into findings: one for each check and service, from its worst experiment.

Invariant: a finding's scenario is the experiment that has shown it, with an expectation that fails.

Not here: what an observation means (`checks.py`).
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import get_args

from simswarm.analysis.audit.checks import SEVERITIES, Checks, Observations, Severity, Weakness
from simswarm.analysis.audit.experiments import Experiment, Setup
from simswarm.analysis.audit.observation import Observation
from simswarm.analysis.audit.profiles import Profile
from simswarm.files.problems import Place
from simswarm.scenario.loading.write import as_file
from simswarm.scenario.model.audit import Check
from simswarm.swarm.base.time import Instant, format_duration

Key = tuple[Check, str | None]


@dataclass(frozen=True)
class Finding:
    """One thing that goes wrong."""

    severity: Severity
    check: Check
    service: str | None
    """None if it concerns the whole swarm."""
    message: str
    """The consequence."""
    cause: str
    seconds: float
    """The duration of the consequence; infinite if it doesn't end by itself."""
    place: Place
    guesses: tuple[str, ...]
    experiment: Experiment
    scenario: str
    """The text of a scenario that fails because of it."""
    at: Instant
    """The time of the fault in that scenario."""
    order: tuple[float, ...]
    """Sorts the worst finding first."""

    @property
    def key(self) -> Key:
        """Identifies it in another audit of the same stack."""
        return self.check, self.service

    def is_worse_than(self, other: Finding | None) -> bool:
        """Return True if its severity is higher, or there is no other."""
        return other is None or SEVERITIES.index(self.severity) < SEVERITIES.index(other.severity)


def findings(setup: Setup, observations: Observations) -> list[Finding]:
    """Return the findings that some observations show, the worst first."""
    weaknesses = [
        (_order(weakness, setup.profiles.get(name or "")), name, weakness, experiment)
        for experiment in observations
        for name, weakness in Checks(setup, observations, experiment).weaknesses()
    ]
    worst: dict[Key, Finding] = {}
    for order, name, weakness, experiment in sorted(
        weaknesses, key=lambda one: (one[0], one[1] or "")
    ):
        if (weakness.check, name) not in worst:
            seen = observations[experiment]
            worst[weakness.check, name] = Finding(
                weakness.severity,
                weakness.check,
                name,
                weakness.message,
                weakness.cause,
                weakness.seconds,
                setup.subject.place(name, *weakness.keys),
                weakness.guesses,
                experiment,
                _scenario(setup, experiment, seen, name, weakness),
                seen.fault_at,
                order,
            )
    return list(worst.values())


def _order(weakness: Weakness, profile: Profile | None) -> tuple[float, ...]:
    """Go by severity; put databases first, then what customers reach; then go by the check."""
    severity, kind = SEVERITIES.index(weakness.severity), get_args(Check).index(weakness.check)
    if profile is None:
        return severity, False, False, False, kind
    is_minor = weakness.severity == "data" and not profile.storage.is_database
    reach = not profile.serves_customers, profile.route is None
    # of equal findings, that of a service without state is easier to mend
    return severity, is_minor, *reach, kind, profile.may_hold_state, -weakness.seconds


def _scenario(
    setup: Setup, experiment: Experiment, seen: Observation, service: str | None, weakness: Weakness
) -> str:
    expectation = weakness.expectation
    if expectation is None:
        assert service is not None
        has_failed_requests = seen.services[service].failing > 0
        expectation = setup.serves(experiment) if has_failed_requests else None
        expectation = expectation or setup.is_up(experiment, service)
    heading = {"name": f"{weakness.check}-{service or 'swarm'}"[:80], "title": weakness.message}
    end = {"until": format_duration(seen.end)} if seen.has_begun else {}
    experiment_data = {"simswarm": 1, **heading, **setup.scenario(experiment), **heading}
    return as_file({**experiment_data, "seed": seen.seed, **end, "expect": [expectation]})
