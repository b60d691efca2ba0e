"""Reports the assumption that health checks detect the simulated health, and where it is false."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.premises import UnmetPremise
from simswarm.runner.results.assumptions import depends_on_tasks
from simswarm.runner.state.health_checks import UsedCheck
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.assumptions import HEALTH_CHECK, Assumption
from simswarm.scenario.model import Scenario
from simswarm.worlds.sim.machine.shell import Shell, health_check_passes


def find_health_assumptions(scenario: Scenario, view: ClusterView) -> Iterator[Assumption]:
    """Yield an assumption if a container had a health check whose command wasn't interpreted."""
    used = view.health_checks.used
    if services := {check.service for check in used if not _is_interpreted(check, scenario)}:
        reason = (
            f"the check of {', '.join(sorted(services))} isn't run; it succeeds exactly when the "
            "image is healthy, by default once it listens"
        )
        yield Assumption(HEALTH_CHECK, "accurate", reason)


def find_contradicted_checks(scenario: Scenario, view: ClusterView) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each service whose health has contradicted its check."""
    if not any(map(depends_on_tasks, scenario.expect)):
        return
    checks = {
        check.service: check
        for check in view.health_checks.list_contradicted(view.now)
        if not _is_interpreted(check, scenario)
    }
    for service, check in checks.items():
        # The command isn't quoted, because it may contain a password.
        if view.health_checks.used[check]:
            message = f"its health check can never fail, but failed for {check.image} in this run"
        else:
            message = f"its health check always fails, but passed for {check.image} in this run"
        message += (
            ", where health follows the image; use a command that tests the server, such as "
            "`curl -f http://localhost/`"
        )
        yield UnmetPremise(f"service '{service}'", "assumption", message)


def _is_interpreted(check: UsedCheck, scenario: Scenario) -> bool:
    # A copied service behaves as it was observed, whatever its commands are.
    is_copied = scenario.copy_of is not None and check.service in scenario.copy_of.services
    return not is_copied and health_check_passes(Shell(), check.test) is not None
