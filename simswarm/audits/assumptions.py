"""Lists the assumptions of an audit for its report."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from simswarm.audits.experiments.setup import Setup
from simswarm.audits.inputs.assumed_cluster import ClusterKnowledge
from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.scenario.assumptions import format_assumption_lines
from simswarm.scenario.cluster_assumptions import list_engine_assumptions
from simswarm.swarm.base.words import plural

ROUTINE_ASSUMPTIONS = (
    "each program starts with its settings, listens on its ports after 2 s, and then passes its "
    "health check (to change: images.IMAGE.listen)",
    "a service keeps its data where its image is known to, or else on its writable mounts, unless "
    "their paths suggest otherwise (to change: applications.SERVICE.state, images.IMAGE.data)",
    "requests reach only the services that ports, proxy labels and host names in the stack lead to "
    "(to change: applications.SERVICE.calls)",
    "the hosts outside the stack exist, and so do the sources of bind mounts on every node",
    "every node has the drivers of the stack's volumes, and reaches its log servers",
    "the image of a service without `healthcheck` has none, unless it was inspected",
)
"""The assumptions of every audit, unless the user declares otherwise."""
HOW_TO_DECLARE = (
    "list the one-off commands, or none, in x-simswarm: {one_shot: [...]}, "
    "and all other services count as servers"
)


def describe_cluster(audit_input: AuditInput) -> str:
    """Return the size of the simulated swarm, with the options that replace what is assumed."""
    cluster = audit_input.scenario.cluster
    size = f"{plural(cluster.managers, 'manager')} and {plural(cluster.workers, 'worker')}"
    if audit_input.cluster_knowledge is ClusterKnowledge.NONE:
        return f"an assumed swarm of {size} (change it with --nodes or --on)"
    if audit_input.cluster_knowledge is ClusterKnowledge.NODE_COUNT:
        return f"a swarm of {size}, with assumed sizes and labels (set them with --on)"
    return f"the described swarm of {size}"


def describe_likely_one_shots(names: Sequence[str]) -> Iterator[str]:
    """Yield the assumption under which some services were left out, if there are any."""
    if names:
        yield (
            f"assumed to run once or periodically, so left out: {', '.join(names)}; "
            f"{HOW_TO_DECLARE}"
        )


def list_input_assumptions(setup: Setup, excluded: Mapping[str, str]) -> Iterator[str]:
    """Yield the assumptions about the cluster and the missing input, and the excluded services."""
    audit_input = setup.audit_input
    if not audit_input.is_cluster_known:
        yield describe_cluster(audit_input)
    yield from audit_input.missing.list_assumptions()
    if absent := [name for name, found in audit_input.inspected_images.items() if not found]:
        yield f"not on the local engine, so their settings are assumed: {', '.join(absent)}"
    yield from format_assumption_lines(audit_input.assumptions)
    yield from format_assumption_lines(list_engine_assumptions(audit_input.scenario))
    if excluded:
        listed = ", ".join(f"{name} ({why})" for name, why in excluded.items())
        yield f"excluded as not long-running: {listed}"
