"""Checks the effects of node failures and of rolling maintenance."""

from __future__ import annotations

from simswarm.audits.checks.context import (
    Context,
    list_node_assumptions,
    list_start_assumptions,
)
from simswarm.audits.checks.restarts import may_not_restart, report_not_restarted
from simswarm.audits.experiments.kinds import REBOOT, Crash
from simswarm.audits.experiments.observation import FAULT, Effect
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.experiments.weakness import (
    CONSTRAINTS_KEY,
    INDEFINITE,
    REPLICAS_KEY,
    Weakness,
    compute_downtime,
    format_seconds,
)
from simswarm.audits.services.profiles import Profile
from simswarm.scenario.model.audit import Check
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.defaults import UPDATE_MONITOR

_SINGLE_NODE_CAUSE = (
    "only one node is eligible to run the service, so that node is a single point of failure"
)
_SINGLE_REPLICA_CAUSE = (
    "the service's only replica is a single point of failure until Swarm has replaced it"
)


def report_no_leader(context: Context, crash: Crash) -> Weakness:
    """Report that a crash has left the managers without a quorum."""
    managers = context.setup.audit_input.scenario.cluster.manager_names
    lost = sum(node in managers for node in crash.nodes)
    missing = "the only manager" if len(managers) == 1 else f"{lost} of {len(managers)} managers"
    return Weakness(
        "managers",
        f"the swarm cannot accept commands or replace tasks while {crash.description} is down",
        f"without {missing}, the Raft quorum is lost",
        expectation={"name": "there is a quorum", "at_end": "raft.members_reachable > 0"},
    )


def check_crash_impact(
    context: Context, crash: Crash, profile: Profile, effect: Effect
) -> Weakness | None:
    """Return the weakness of a service that a node failure has revealed, if any."""
    if profile.quorum and effect.down:
        return _check_quorum(context, crash, profile, effect)
    if set(profile.nodes) <= set(crash.nodes):
        return _report_single_failure_domain(context, crash, profile) if effect.is_down else None
    is_capacity_known = context.setup.audit_input.has_known_capacity(profile.spec)
    if not context.observation.leader or (effect.pending and not is_capacity_known):
        return None
    if effect.pending:
        return _report_lack_of_room(crash, profile.name, effect)
    if effect.shortage and may_not_restart(profile):
        return report_not_restarted(context, profile, effect, "is lost in a node failure")
    return _report_failover_downtime(context, crash, profile, effect) if effect.down else None


def _report_lack_of_room(crash: Crash, name: str, effect: Effect) -> Weakness:
    message = f"{name} can't replace its tasks while {crash.description} is down"
    if effect.is_down:
        message += "; it is down until that node returns"
    elif not effect.down:
        message += "; its other tasks keep serving"
    return Weakness(
        "no-room",
        message,
        effect.pending,
        ("deploy", "resources"),
        expectation={"converged": {"service": name, "after": FAULT}},
        is_partial=not effect.is_down,
    )


def _report_single_failure_domain(context: Context, crash: Crash, profile: Profile) -> Weakness:
    down = f"{profile.name} is down until"
    assumptions = list_node_assumptions(context, profile)
    if len(profile.nodes) == 1:
        message = f"{down} its failed node returns"
        return Weakness(
            "single-node", message, _SINGLE_NODE_CAUSE, CONSTRAINTS_KEY, assumptions=assumptions
        )
    cause = f"the service can only run in {crash.domain}, which is a single point of failure"
    return Weakness("single-zone", f"{down} {crash.domain} returns", cause, CONSTRAINTS_KEY)


def _report_failover_downtime(
    context: Context, crash: Crash, profile: Profile, effect: Effect
) -> Weakness:
    name = profile.name
    check = _classify_replica_loss(crash, profile)
    seconds = compute_downtime(effect)
    length = "indefinitely" if seconds == INDEFINITE else f"for {format_seconds(seconds)}"
    message = f"{name} is down {length} when {crash.description} fails"
    cause = "Swarm may place all tasks of the service there, creating a single point of failure"
    assumptions = list_start_assumptions(profile)
    if effect.failed_needs:
        if seconds == INDEFINITE:  # More replicas would need the same service.
            check = "single-zone" if crash.domain else "single-node"
        weakness = _report_failed_needs(check, message, name, effect)
        return weakness._replace(keys=REPLICAS_KEY, seconds=seconds, assumptions=assumptions)
    if check == "single-replica":
        usual = _compute_downtime_without_election(context, name)
        downtime = f"{format_seconds(seconds)} after a node failure"
        if 0 < usual < seconds - UPDATE_MONITOR / SECOND:
            downtime = (
                f"{format_seconds(usual)} after a node failure "
                f"({format_seconds(seconds)} if that node is the leader)"
            )
        message = f"{name} is down for {downtime}"
        cause = _SINGLE_REPLICA_CAUSE
    elif check == "patching":
        cause = "maintenance leaves all replicas on that node, and Swarm does not rebalance them"
    return Weakness(check, message, cause, REPLICAS_KEY, seconds, assumptions)


def _report_failed_needs(check: Check, message: str, name: str, effect: Effect) -> Weakness:
    """Report that a service is down because a service that it needs is down."""
    cause = (
        f"it can't run without a service that is down too: {', '.join(effect.failed_needs)} "
        f"(applications.{name}.needs)"
    )
    if effect.is_down and effect.has_unbound_tasks:
        cause += (
            "; an election then interrupts the start of its new tasks, which stay out of DNS and "
            "the load balancer until `docker service update --force` (moby#35508)"
        )
    return Weakness(check, message, cause, obstacle="failed-dependency")


def _compute_downtime_without_election(context: Context, name: str) -> float:
    leader = context.setup.baseline and context.setup.baseline.leader
    times = (
        observation.services[name].down
        for crash, observation in context.observations.items()
        if isinstance(crash, Crash)
        and not observation.incomplete_reason
        and leader not in crash.nodes
    )
    return max(times, default=0)


def _check_quorum(
    context: Context, crash: Crash, profile: Profile, effect: Effect
) -> Weakness | None:
    members = [context.setup.profiles[name] for name in profile.quorum]
    affected = [member for member in members if set(member.nodes) & set(crash.nodes)]
    constraints = {member.spec.task.placement.constraints for member in affected}
    if len(constraints) == len(affected) > 1 and not context.is_cluster_known:
        return None  # They share a node only because of the assumed node labels.
    seconds = compute_downtime(effect)
    length = "while" if seconds == INDEFINITE else f"for {format_seconds(seconds)} when"
    message = f"{_describe_lost_quorum(profile)} {length} {crash.description} is down"
    cause = "too many quorum members can run in the same place"
    if crash.is_after_patch:
        cause += " after rolling maintenance"
    return Weakness(
        "quorum", message, cause, CONSTRAINTS_KEY, seconds, list_node_assumptions(context, profile)
    )


def can_lose_quorum_in_reboot(setup: Setup, profile: Profile) -> bool:
    """Return True if a service can run on a manager that the Raft quorum can't do without."""
    managers = setup.audit_input.scenario.cluster.manager_names
    return len(managers) < 3 and any(node in managers for node in profile.nodes)


def check_maintenance(context: Context, profile: Profile, effect: Effect) -> Weakness | None:
    """Return the weakness of a service that rolling maintenance has revealed, if any."""
    if context.observation.incomplete_reason and effect.shortage and may_not_restart(profile):
        return report_not_restarted(context, profile, effect, "is moved during maintenance")
    if effect.is_down and effect.failed_needs and effect.has_unbound_tasks:
        message = f"{profile.name} stays down after rolling maintenance"
        return _report_failed_needs("patching", message, profile.name, effect)
    if effect.is_down or not effect.down:
        return None
    state = _describe_lost_quorum(profile) if profile.quorum else f"{profile.name} is down"
    message = f"{state} for {format_seconds(effect.down)} during rolling maintenance"
    if effect.failed_needs and len(profile.nodes) > 1:
        weakness = _report_failed_needs("patching", message, profile.name, effect)
        return weakness._replace(keys=REPLICAS_KEY, seconds=effect.down)
    if len(profile.nodes) == 1 or effect.down * SECOND >= REBOOT + effect.start_time:
        cause = "no other node can run the service's task"
        if len(profile.nodes) == 1:
            cause = _SINGLE_NODE_CAUSE
        elif can_lose_quorum_in_reboot(context.setup, profile):
            cause = f"the managers lose their quorum before the task is replaced, or {cause}"
        off = (f"maintenance takes a node offline for {format_seconds(REBOOT / SECOND)}",)
        return Weakness(
            "patching", message, cause, CONSTRAINTS_KEY, effect.down, off, needs_node=True
        )
    if profile.route is None:
        return None
    cause = (
        _SINGLE_REPLICA_CAUSE
        if profile.tasks == 1
        else "a drain doesn't wait for the replacement tasks to start"
    )
    return Weakness(
        "patching", message, cause, REPLICAS_KEY, effect.down, list_start_assumptions(profile)
    )


def _classify_replica_loss(crash: Crash, profile: Profile) -> Check:
    """Return the audit check to report when a node crash takes down all tasks of a service.

    This applies only to services that could run on other nodes.
    """
    if profile.tasks == 1:
        return "single-replica"
    if crash.is_after_patch:
        return "patching"
    return "single-zone" if crash.domain else "single-node"


def _describe_lost_quorum(profile: Profile) -> str:
    return f"{', '.join(profile.quorum)} {'have' if profile.quorum[1:] else 'has'} no quorum"
