"""Advises on a broken release that paused or completed instead of rolling back."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.progress.waiting import get_duration_upper_bound
from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.verdict.hints.failure import Failure
from simswarm.runner.verdict.hints.wording import Order, Statement, format_way_out
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND, Duration, format_duration
from simswarm.swarm.base.trace.committed import UpdateStateChanged


def advise_on_missing_rollbacks(failure: Failure) -> Iterator[Statement]:
    """Yield the advice for each such service that has made an expectation fail."""
    scenario = failure.run.scenario
    updates = (expectation.update for expectation in scenario.expect)
    intended = {update.service for update in updates if update and update.state == "paused"}
    paused = {
        record.service
        for record in failure.run.world.trace
        if isinstance(record, UpdateStateChanged) and record.to == "paused"
    }
    unintended = paused - intended
    for name, service in failure.committed.services_by_name.items():
        if name in unintended:
            cause = f"The update of {name} paused, because a new task failed."
            keys = "`update_config: {failure_action: rollback}`"
        elif name not in intended and (period := _find_needed_monitor(service, scenario)):
            cause = f"The update of {name} completed, although its new tasks fail."
            monitor = format_duration(period)
            keys = f"`update_config: {{failure_action: rollback, monitor: {monitor}}}`"
        else:
            continue
        if not failure.depends_on(name):
            continue
        if failure.assess(service).may_roll_back:
            yield cause
            yield Order(f"To roll back instead, set {keys} under `deploy` of ", name, ".")
        else:
            yield f"{cause} Rolling back is unsafe: the old version might damage the new data."
            yield format_way_out("a corrected release")


def _find_needed_monitor(service: ServiceFacts, scenario: Scenario) -> Duration | None:
    """Return a longer `monitor` if a completed update has missed that the new image crashes."""
    spec = service.service.spec
    crash = scenario.behaviour(spec).exit
    if service.update_outcome != "completed" or not service.exits or not (crash and crash.code):
        return None
    # The margin covers the start of the container and the report of its exit.
    needed = get_duration_upper_bound(crash.after) + 20 * SECOND
    present = spec.update and spec.update.monitor
    return needed if needed > (present or 0) else None
