"""Hypothesis strategies that generate fault plans for property-based tests."""

from __future__ import annotations

from collections.abc import Callable

from simswarm.extras import needed_by
from simswarm.hunt.raft.draw import draw_plan
from simswarm.hunt.raft.plan import Campaign, Plan
from simswarm.lab.arguments import parse_cluster_sizes, require_type
from simswarm.lab.assumptions import Assumes, Clients, with_defaults
from simswarm.lab.hosting import MAX_ELECTION_TIMEOUT
from simswarm.lab.planning import PlanOptions, apply_options, fit

with needed_by("simswarm.lab.plans"):
    from hypothesis import strategies as st

MAX_DRAWS = 4
"""Attempts to draw a plan with a fault. A filter would fail for options that allow no fault."""


@st.composite
def hunt_plans(draw: Callable[..., int], profile: str = "swarm") -> Plan:
    """Return a hypothesis strategy for the plans that `simswarm hunt` generates."""
    return draw_plan(lambda low, high: draw(st.integers(low, high)), profile)


def plans(
    members: int = 3,
    *,
    profile: str = "swarm",
    max_election_timeout: int = MAX_ELECTION_TIMEOUT,
    stable_leader: bool = False,
    assumes: Assumes | None = None,
    clients: Clients | None = None,
) -> st.SearchStrategy[Plan]:
    """Return a Hypothesis strategy that generates plans, as in `@given(lab.plans(members=3))`.

    Args:
        members: The cluster size.
        profile: The main kind of faults, as for `hunt`.
        max_election_timeout: The node's longest election timeout, in milliseconds.
        stable_leader: If True, isolated members that start elections must not depose the leader,
            and a leader that can send but not receive must be replaced. Raft needs both PreVote
            and CheckQuorum for that.
        assumes: The fault model. By default, all kinds of faults are generated.
        clients: The client workload. By default, clients use all operations.

    Raises:
        InvalidSpec: An argument is invalid.
    """
    require_type("members", members, int, "a number")
    parse_cluster_sizes("members", members)
    require_type("max_election_timeout", max_election_timeout, int, "a number of milliseconds")
    options = PlanOptions(
        members,
        profile,
        max_election_timeout,
        stable_leader,
        with_defaults(assumes, Assumes()),
        with_defaults(clients, Clients()),
    )
    return _plans_with_faults(profile, options)


@st.composite
def _plans_with_faults(draw: st.DrawFn, profile: str, options: PlanOptions) -> Plan:
    for _ in range(MAX_DRAWS):
        plan = apply_options(fit(draw(hunt_plans(profile)), options), options)
        if any(not isinstance(fault, Campaign) for fault in plan.faults):
            break
    return plan
