"""The results of a run's expectations and invariants, as a sweep keeps them in its journal."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from simswarm.runner.results.journal import Row
from simswarm.runner.results.run import Run
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.expect import derive_expectation_names
from simswarm.sweeps.axes import build_axis

WHOLE_RUN = "the run"
"""The name of the check that accounts for a verdict which no expectation or invariant explains."""


class CheckResult(NamedTuple):
    """The result of one check in one run. The journal stores it as a list."""

    name: str
    verdict: str
    message: str = ""
    """The reason why the check didn't pass."""
    value: float | None = None
    waited: float | None = None
    """The lower bound of a censored time, in seconds."""
    unit: str = ""
    """The text after the value, such as `% failed requests`."""
    cause: str | None = None
    """A few words that explain a failure which the value doesn't, such as `web 4/5`."""
    accepted: float = 0
    """The failed requests, or the seconds of downtime, that `value` leaves out."""


def list_checks(run: Run) -> list[CheckResult]:
    """Return a result for each expectation, and for each other reason why the run didn't pass."""
    checks = []
    for expectation, outcome in zip(run.result["expectations"], run.expectations, strict=True):
        name = expectation["name"]
        verdict = expectation["verdict"]
        message = "" if verdict == "pass" else expectation["message"]
        value, waited = extract_value(expectation)
        unit = build_axis(run.scenario, name).suffix
        cause = None
        if value is None and outcome.unconverged:
            cause = outcome.unconverged
        elif verdict == "fail" and outcome.margin is not None and outcome.margin >= 0:
            # The value belongs to the last of several limits, but another limit was exceeded.
            cause = f"another limit ({outcome.cause})" if outcome.cause else None
        accepted = outcome.accepted
        checks.append(CheckResult(name, verdict, message, value, waited, unit, cause, accepted))
    checks += [
        CheckResult(f"invariant: {invariant.name}", "fail", str(invariant.violations[0]))
        for invariant in run.invariants
        if invariant.violations
    ]
    is_explained = any(check.verdict == run.verdict for check in checks)
    if not checks or (run.verdict != "pass" and not is_explained):
        reasons = [str(premise) for premise in run.unmet_premises]
        reason = "; ".join(reasons or [item.message for item in run._list_objections()])
        checks.append(CheckResult(WHOLE_RUN, run.verdict, reason))
    return checks


def list_checks_after_bug(scenario: Scenario, error: str) -> list[CheckResult]:
    """Return the results of a run in which simswarm raised an exception: nothing is decided."""
    names = derive_expectation_names(scenario.expect) or [WHOLE_RUN]
    return [CheckResult(name, "undecided", f"bug in simswarm: {error}") for name in names]


def group_checks(rows: Iterable[Row]) -> dict[str, dict[int, CheckResult]]:
    """Return the results in the rows of one cell, by the check's name and then by seed."""
    groups: dict[str, dict[int, CheckResult]] = {}
    for row in rows:
        for fields in row.get("checks", ()):
            check = CheckResult(*fields)
            groups.setdefault(check.name, {})[row["seed"]] = check
    return groups


def extract_value(expectation: Mapping[str, Any]) -> tuple[float | None, float | None]:
    """Return the measured value of an expectation, and the lower bound of a censored time."""
    if expectation.get("partial"):
        return None, expectation.get("waited")
    value = expectation["measured"]
    if isinstance(value, int | float) and not isinstance(value, bool):
        bound = expectation.get("waited")  # of a downtime that hasn't ended
        return (float(value), None) if bound is None else (None, bound)
    if expectation["kind"] == "leader_elected" and expectation["verdict"] == "pass":
        return 0.0, None  # no election was needed
    return None, expectation.get("waited")
