"""Offers fault plans as strategies of hypothesis."""

from __future__ import annotations

from collections.abc import Callable

from simswarm.experiments.hunt.raft.draw import draw_plan
from simswarm.experiments.hunt.raft.plan import Plan
from simswarm.experiments.lab.assumptions import Assumes, Clients
from simswarm.experiments.lab.hosting import MAX_ELECTION_TIMEOUT
from simswarm.experiments.lab.planning import PlanOptions, fit, tailored
from simswarm.extras import needed_by

with needed_by("simswarm.lab.plans"):
    from hypothesis import strategies as st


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
    """Return a hypothesis strategy for plans: `@given(lab.plans(members=3))`."""
    options = PlanOptions(
        members,
        profile,
        max_election_timeout,
        stable_leader,
        assumes or Assumes(),
        clients or Clients(),
    )
    return hunt_plans(profile).map(lambda plan: tailored(fit(plan, options), options))
