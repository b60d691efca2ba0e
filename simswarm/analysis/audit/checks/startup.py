"""Checks whether the tasks of a service can be scheduled and become healthy."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.analysis.audit.checks.context import Context
from simswarm.analysis.audit.experiments.observation import FAULT, Effect
from simswarm.analysis.audit.experiments.weakness import CONSTRAINTS_KEY, Weakness, format_seconds
from simswarm.analysis.audit.inputs.constraint_mistakes import find_constraint_mistake
from simswarm.analysis.audit.services.profiles import Profile
from simswarm.scenario.loading.node_traits import build_scheduler_nodes
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.model.constraints import satisfies
from simswarm.worlds.sim.machine.health import predict_first_health_result

NO_ELIGIBLE_NODE = "no available node satisfies the service's constraints"
NO_NODE_SATISFIES = "no node of the cluster satisfies"
ROOM_TAKEN = "other tasks can take its room first"


def check_eligible_nodes(context: Context, profile: Profile) -> Weakness | None:
    """Return a weakness for a global service that has no eligible node in a known cluster."""
    if not context.setup.audit_input.has_known_nodes(profile.spec):
        return None
    mistake = find_constraint_mistake(profile.spec)
    return Weakness(
        "never-starts",
        f"{profile.name} cannot run on any node{'' if mistake else ' of this cluster'}",
        mistake.explanation if mistake else _name_unmet_constraints(context, profile),
        CONSTRAINTS_KEY,
        expectation={"at_end": f"services['{profile.name}'].running > 0"},
    )


def check_startup(context: Context, profile: Profile, effect: Effect) -> Weakness | None:
    """Return the reason why a service never has all its tasks running, as a weakness."""
    name = profile.name
    if not effect.pending:
        too_slow = check_slow_start(context, profile, context.setup.get_start_up_time(name))
        return too_slow or Weakness(
            "never-starts", f"{name} never has all replicas running", effect.shortage
        )
    if not context.setup.audit_input.has_known_nodes(profile.spec):
        return None
    if mistake := find_constraint_mistake(profile.spec):
        message = f"{name} cannot run on any node"
        return Weakness("never-starts", message, mistake.explanation, CONSTRAINTS_KEY)
    message = f"{name} can't run all its tasks on this cluster"
    if profile.nodes:
        return Weakness("no-room", message, effect.pending, ("deploy", "resources"))
    return Weakness(
        "never-starts", message, _name_unmet_constraints(context, profile), CONSTRAINTS_KEY
    )


def check_first_deploy(context: Context) -> Iterator[tuple[str, Weakness]]:
    """Yield each service that finds no room with this seed, although it did in the baseline."""
    observation = context.observation
    for name, effect in observation.services.items():
        spec = context.setup.profiles[name].spec
        if effect.pending and context.setup.audit_input.has_known_capacity(spec):
            weakness = Weakness(
                "no-room",
                f"the first deploy can leave {name} without a node (seed {observation.seed})",
                f"{ROOM_TAKEN}: {effect.pending}",
                ("deploy", "resources"),
                subjects=("the first deploy",),
            )
            yield name, weakness


def _name_unmet_constraints(context: Context, profile: Profile) -> str:
    """Explain why a service has no eligible node, with each constraint that no node satisfies."""
    nodes = build_scheduler_nodes(context.setup.audit_input.scenario.cluster)
    unmet = [
        f"'{constraint}'"
        for constraint in profile.spec.task.placement.constraints
        if not any(satisfies((constraint,), node) for node in nodes)
    ]
    return f"{NO_NODE_SATISFIES} {' or '.join(unmet)}" if unmet else NO_ELIGIBLE_NODE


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
        message=f"a good release of {profile.name} {outcome} if it takes over "
        f"{format_seconds(limit / SECOND)} to start",
        expectation={"update": {"service": profile.name, "state": "completed", "after": FAULT}},
    )


def check_slow_start(context: Context, profile: Profile, listen: Duration) -> Weakness | None:
    """Return a weakness if the health check fails a task that listens only after `listen`."""
    limit, _ = predict_first_health_result(profile.spec.task.container.health, None)
    if not profile.has_health_check or listen <= limit:
        return None
    assumption = f"start-up can take {format_seconds(listen / SECOND)}"
    return Weakness(
        "slow-start",
        f"a task of {profile.name} never becomes healthy if it takes over "
        f"{format_seconds(limit / SECOND)} to start",
        "the health check runs out of retries, and Swarm stops each new task as unhealthy",
        ("healthcheck",),
        assumptions=(assumption,) if context.observation.has_begun else (),
        expectation={"converged": {"service": profile.name, "after": FAULT}},
    )
