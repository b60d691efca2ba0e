"""Checks whether the tasks of a service can be scheduled and become healthy."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.audits.checks.context import Context
from simswarm.audits.experiments.observation import FAULT, Effect
from simswarm.audits.experiments.planning import is_too_slow_for_health_check
from simswarm.audits.experiments.weakness import (
    CONSTRAINTS_KEY,
    ServiceImpact,
    Weakness,
    format_seconds,
)
from simswarm.audits.inputs.constraint_mistakes import find_constraint_mistake
from simswarm.audits.services.profiles import Profile
from simswarm.scenario.loading.node_traits import build_scheduler_nodes
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.model.constraints import Subject, parse, satisfies
from simswarm.worlds.sim.machine.health import predict_first_health_result

NO_ELIGIBLE_NODE = "no available node satisfies the service's constraints"


def check_eligible_nodes(context: Context, profile: Profile) -> Weakness | None:
    """Return a weakness for a global service that has no eligible node in a known cluster."""
    if not context.setup.audit_input.has_known_nodes(profile.spec):
        return None
    message = f"{profile.name} cannot run on any node"
    if mistake := find_constraint_mistake(profile.spec):
        weakness = Weakness("never-starts", message, mistake.explanation, CONSTRAINTS_KEY)
    else:
        weakness = _report_unmet_constraints(context, profile, f"{message} of this cluster")
    return weakness._replace(expectation={"at_end": f"services['{profile.name}'].running > 0"})


def check_startup(context: Context, profile: Profile, effect: Effect) -> Weakness | None:
    """Return the reason why a service never has all its tasks running, as a weakness."""
    name = profile.name
    if not effect.pending:
        too_slow = check_slow_start(context, profile, context.setup.get_start_up_time(name))
        return too_slow or Weakness(
            "never-starts", f"{name} can't get all its replicas running", effect.shortage
        )
    if not context.setup.audit_input.has_known_nodes(profile.spec):
        return None
    if mistake := find_constraint_mistake(profile.spec):
        message = f"{name} cannot run on any node"
        return Weakness("never-starts", message, mistake.explanation, CONSTRAINTS_KEY)
    message = f"{name} can't run all its tasks on this cluster"
    if profile.nodes:
        keys = ("deploy", "resources")
        return Weakness("no-room", message, effect.pending, keys, is_partial=not effect.is_down)
    return _report_unmet_constraints(context, profile, message)


def check_first_deploy(context: Context) -> Iterator[tuple[str, Weakness]]:
    """Yield each service that finds no room with this seed, although it did in the baseline."""
    observation = context.observation
    for name, effect in observation.services.items():
        spec = context.setup.profiles[name].spec
        if effect.pending and context.setup.audit_input.has_known_capacity(spec):
            weakness = Weakness(
                "no-room",
                f"the first deploy can leave {name} without a node (seed {observation.seed})",
                f"other tasks can take its room first: {effect.pending}",
                ("deploy", "resources"),
                subjects=("the first deploy",),
                obstacle="room-taken",
                is_partial=not effect.is_down,
            )
            yield name, weakness


def _report_unmet_constraints(context: Context, profile: Profile, message: str) -> Weakness:
    """Report a service without an eligible node, with each constraint that no node satisfies."""
    nodes = build_scheduler_nodes(context.setup.audit_input.scenario.cluster)
    unmet = tuple(
        constraint
        for constraint in profile.spec.task.placement.constraints
        if not any(satisfies((constraint,), node) for node in nodes)
    )
    weakness = Weakness("never-starts", message, NO_ELIGIBLE_NODE, CONSTRAINTS_KEY)
    if not unmet:
        return weakness._replace(obstacle="constraint-conflict")
    quoted = " or ".join(f"'{constraint}'" for constraint in unmet)
    needs_label = any(
        constraint.equal and constraint.subject in (Subject.NODE_LABEL, Subject.ENGINE_LABEL)
        for constraint in parse(unmet)
    )
    return weakness._replace(
        cause=f"no node of the cluster satisfies {quoted}",
        obstacle="missing-label" if needs_label else "unmet-constraint",
    )


def check_slow_release(
    context: Context, profile: Profile, effect: Effect, listen: Duration
) -> Weakness | None:
    """Return a weakness if the health check stops a release that listens only after `listen`."""
    weakness = check_slow_start(context, profile, listen)
    if weakness is None or effect.shortage:
        return weakness
    if effect.update not in ("paused", "rollback_completed"):
        return None
    # The old tasks serve, but the release can't be deployed until the health check changes.
    limit, _ = predict_first_health_result(profile.spec.task.container.health, None)
    outcome = "is paused" if effect.update == "paused" else "is rolled back"
    return weakness._replace(
        message=ServiceImpact(
            "a good release", profile.name, f"{outcome} {_describe_slow_start(limit)}"
        ),
        expectation={"update": {"service": profile.name, "state": "completed", "after": FAULT}},
    )


def check_slow_start(context: Context, profile: Profile, listen: Duration) -> Weakness | None:
    """Return a weakness if the health check fails a task that listens only after `listen`."""
    if not is_too_slow_for_health_check(profile, listen):
        return None
    limit, _ = predict_first_health_result(profile.spec.task.container.health, None)
    assumption = f"start-up can take {format_seconds(listen / SECOND)}"
    return Weakness(
        "slow-start",
        ServiceImpact(
            "a task", profile.name, f"never becomes healthy {_describe_slow_start(limit)}"
        ),
        "the health check runs out of retries, and Swarm stops each new task as unhealthy",
        ("healthcheck",),
        assumptions=(assumption,) if context.observation.has_begun else (),
        expectation={"converged": {"service": profile.name, "after": FAULT}},
    )


def _describe_slow_start(limit: Duration) -> str:
    return f"if it takes over {format_seconds(limit / SECOND)} to start"
