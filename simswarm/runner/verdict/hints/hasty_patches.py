"""Advises on a patch that shut the leader down before the successors of its tasks had started."""

from __future__ import annotations

from collections.abc import Iterator
from math import inf

from simswarm.runner.verdict.hints.failure import Failure
from simswarm.runner.verdict.hints.wording import Statement
from simswarm.swarm.base.trace.scenario import PatchAdvanced


def advise_on_hasty_patches(failure: Failure) -> Iterator[Statement]:
    """Yield the remedy if an election delayed a task that a failed expectation needed."""
    if {cause.culprit for _, cause in failure.losses} == {"starting"}:
        return  # An earlier successor would refuse requests just the same.
    drained_at = {}
    for step in failure.run.world.trace:
        match step:
            case PatchAdvanced(step="drain"):
                drained_at[step.node] = step.t_ns
            case PatchAdvanced(step="shutdown") if _has_delayed_successor(
                failure, step.node, drained_at[step.node], step.t_ns
            ):
                yield (
                    f"The patch shut down the leader {step.node}, and the election delayed the "
                    "successors of its tasks. Let them start first: give the patch a longer "
                    "`wait`, such as 10s."
                )
                return


def _has_delayed_successor(failure: Failure, node: str, drain: int, shutdown: int) -> bool:
    leaders = [span for span in failure.history.roles if span.role == "leader"]
    if not any(
        span.node == node and span.start <= shutdown <= (span.end or inf) for span in leaders
    ):
        return False
    election = min((span.start for span in leaders if span.start > shutdown), default=inf)
    containers = failure.history.containers.values()
    moved = {
        container.service
        for container in containers
        if container.node == node and drain <= (container.end or -inf) <= shutdown
    }
    replaced = {container.service for container in containers if drain < container.start < election}
    services = failure.committed.services_by_name
    movable = (
        name for name in moved - replaced if name in services and not services[name].is_global
    )
    return len(failure.run.scenario.cluster.manager_names) > 1 and any(
        map(failure.depends_on, movable)
    )
