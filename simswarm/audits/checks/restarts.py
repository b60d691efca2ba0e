"""Checks whether the restart policy of a service replaces its tasks."""

from __future__ import annotations

from simswarm.audits.checks.context import Context
from simswarm.audits.experiments.kinds import TaskExit
from simswarm.audits.experiments.observation import Effect
from simswarm.audits.experiments.weakness import ServiceImpact, Weakness
from simswarm.audits.services.profiles import Profile
from simswarm.swarm.base.words import plural
from simswarm.swarm.model.specs import RestartCondition


def check_task_exit(
    context: Context, task_exit: TaskExit, profile: Profile, effect: Effect
) -> Weakness | None:
    """Return the weakness of a service whose task was not replaced after it exited."""
    if task_exit.code:
        event = f"has failed {plural(task_exit.times, 'time')}"
        return report_not_restarted(context, profile, effect, event)
    # Attempts run out sooner than a server exits with 0, so that finding names both causes.
    failures = TaskExit(profile.name, 1, profile.restart.max_attempts + 1)
    other = context.observations.get(failures)
    if other and other.has_begun and other.is_conclusive and other.services[profile.name].shortage:
        return None
    return report_not_restarted(context, profile, effect, "exits with 0")


def report_not_restarted(
    context: Context, profile: Profile, effect: Effect, event: str
) -> Weakness:
    """Report that the restart policy does not replace a task after `event`."""
    restart = profile.restart
    setting = f"max_attempts: {restart.max_attempts}; rescheduling also counts as an attempt"
    if restart.condition == RestartCondition.NONE or context.experiment == TaskExit(profile.name):
        setting = f"condition: {restart.condition.name.lower().replace('_', '-')}"
        if restart.condition == RestartCondition.ON_FAILURE:
            setting += ", but servers often exit with 0 when a node shuts down without a drain"
    elif restart.condition == RestartCondition.ON_FAILURE:
        setting += "; and condition: on-failure doesn't replace a task that exits with 0"
    count = {"service": profile.name, "at_least": len(effect.nodes) + 1, "seen_by": "engines"}
    impact = f"that {event} is never replaced"
    if profile.may_run_once and context.experiment == TaskExit(profile.name):
        impact += ", which suits only a one-off command"
    return Weakness(
        "never-restarted",
        ServiceImpact("a task", profile.name, impact),
        f"the restart policy has {setting}",
        ("deploy", "restart_policy"),
        assumptions=("the service is long-running",) if profile.may_run_once else (),
        expectation={"running": count | {"during": "end"}},
    )


def may_not_restart(profile: Profile) -> bool:
    """Return True if the restart policy can leave a failed task without a replacement."""
    restart = profile.restart
    return restart.condition == RestartCondition.NONE or restart.max_attempts > 0
