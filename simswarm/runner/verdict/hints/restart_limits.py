"""Advises on a task that Swarm no longer replaces, because of its restart policy."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from simswarm.runner.progress.waits import has_lost_task_to_clean_stop
from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.verdict.hints.failure import Failure
from simswarm.runner.verdict.hints.wording import (
    Order,
    Statement,
    format_way_out,
    postpone_task_change,
    refer_to_audit,
)
from simswarm.scenario.programs.containers import forecast_service
from simswarm.scenario.safe_changes import MAX_TESTED_ATTEMPTS
from simswarm.swarm.manager.orchestrator.restart import get_slot_key
from simswarm.swarm.manager.orchestrator.tasks import SlotKey
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import RestartCondition


def advise_on_restart_limits(failure: Failure) -> Iterator[Statement]:
    """Yield the advice for each such service that has made an expectation fail."""
    scenario = failure.run.scenario
    for name, service in failure.committed.services_by_name.items():
        spec = service.service.spec
        policy = spec.task.restart
        if policy is None or service.is_job or not failure.depends_on(name):
            continue
        exits = forecast_service(spec, scenario).exit_code is not None
        if has_lost_task_to_clean_stop(failure.run.simulation.view, service):
            yield "After a clean stop of dockerd, tasks are complete, and `on-failure` skips those."
            yield from _order_any_condition(failure, service)
        if policy.condition == RestartCondition.NONE:
            if not exits and _has_given_up(service, 0):
                yield f"The restart condition of {name} is `none`, so Swarm replaces no task."
                yield from _order_any_condition(failure, service)
            continue
        if not (policy.max_attempts and _has_given_up(service, policy.max_attempts)):
            continue
        limit = f"`restart_policy.max_attempts` ({policy.max_attempts})"
        yield f"Swarm has given up on a task of {name}, which reached {limit}."
        if exits:
            yield format_way_out("a program that keeps running")
            continue
        yield "Without that limit, Swarm keeps trying until the cause of the failures is gone."
        if failure.may_leave_data(service):
            yield from postpone_task_change(name, scenario)
        # The exits that the audit injects may not use up the attempts within a window.
        elif not policy.window and policy.max_attempts <= MAX_TESTED_ATTEMPTS:
            yield refer_to_audit(scenario)


def _order_any_condition(failure: Failure, service: ServiceFacts) -> Iterator[Statement]:
    if failure.may_leave_data(service):
        yield from postpone_task_change(service.name, failure.run.scenario)
    else:
        yield Order("Set `restart_policy: {condition: any}` under `deploy` of ", service.name, ".")


def _has_given_up(service: ServiceFacts, max_attempts: int) -> bool:
    """Return True if a slot has had its first task and all restarts, and none of them is left."""
    slots: defaultdict[SlotKey, list[Task]] = defaultdict(list)
    for task in service.tasks.values():
        if service.is_current(task):
            slots[get_slot_key(service.service, task)].append(task)
    return any(
        len(tasks) > max_attempts
        and all(task.desired_state == TaskState.SHUTDOWN for task in tasks)
        for tasks in slots.values()
    )
