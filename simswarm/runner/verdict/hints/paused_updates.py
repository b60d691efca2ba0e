"""Advises on an update that paused instead of rolling back."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.expectations.checker import ExpectationChecker
from simswarm.runner.verdict.hints.failure import Failure
from simswarm.runner.verdict.hints.wording import refer_to_audit
from simswarm.scenario.model import expect


def advise_on_paused_updates(failure: Failure) -> Iterator[str]:
    """Yield the advice for each paused service that has made an expectation fail."""
    scenario = failure.run.scenario
    updates = (expectation.update for expectation in scenario.expect)
    intended = {update.service for update in updates if update and update.state == "paused"}
    changes = (record for record in failure.run.world.trace if record.kind == "service.update")
    unintended = {one.get("service") for one in changes if one.get("to") == "paused"} - intended
    for name, service in failure.committed.services_by_name.items():
        if name not in unintended:
            continue
        if not any(_depends_on(checker, name, failure) for checker in failure.checkers):
            continue
        paused = f"The update of {name} paused, because a new task failed."
        if failure.assess(service).may_roll_back:
            keys = "`update_config: {failure_action: rollback}`"
            yield f"{paused} To roll back instead, set {keys} under `deploy` of {name}."
        else:
            yield f"{paused} Rolling back is unsafe: the old version might damage the new data."
            yield refer_to_audit(scenario)


def _depends_on(checker: ExpectationChecker, name: str, failure: Failure) -> bool:
    match checker.check:
        case expect.Converged(service=services):
            return services is None or name in services
        case expect.UpdateReaches() | expect.Running() | expect.Availability():
            callees = (request.get("callee") for request in failure.requests[checker])
            return checker.check.service == name or name in callees
    return False
