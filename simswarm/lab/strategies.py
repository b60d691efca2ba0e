"""A Hypothesis strategy that generates fault plans for property-based tests."""

from __future__ import annotations

from functools import partial

from simswarm.extras import needed_by
from simswarm.hunt.raft.draw import MAX_SEED
from simswarm.hunt.raft.plan import Plan
from simswarm.lab.arguments import parse_cluster_sizes, require_type
from simswarm.lab.assumptions import Assumes, Clients, with_defaults
from simswarm.lab.hosting import MAX_ELECTION_TIMEOUT
from simswarm.lab.planning import PlanOptions, generate_plan_for_seed

with needed_by("simswarm.lab.plans"):
    from hypothesis import strategies as st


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

    Hypothesis draws only a seed, and the plan is the one that `hunt` generates from it. Use
    `shrink` to minimize a failing plan.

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
    return st.integers(0, MAX_SEED).map(partial(generate_plan_for_seed, options=options))
