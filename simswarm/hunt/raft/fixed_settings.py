"""Fixes keys of `cluster.raft` in generated plans, and fits the plans' other settings to them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from simswarm.hunt.raft.plan import Plan
from simswarm.swarm.base.values import replace


@dataclass(frozen=True)
class FixedSettings:
    """The fields that all plans of a search have in common, also while they are shrunk."""

    fields: Mapping[str, int] = field(default_factory=dict)
    """Values of `tick`, `election_ticks`, `heartbeat_ticks`, `pre_vote` and `check_quorum`."""

    def are_kept_by(self, plan: Plan) -> bool:
        """Return True if a plan has these values, and fits them."""
        return self.fit(plan) == plan

    def fit(self, drawn: Plan) -> Plan:
        """Return a plan with these values. Draw its faults afterwards, so that they fit too."""
        if not self.fields:
            return drawn
        plan = replace(drawn, **self.fields)
        if "election_ticks" not in self.fields:
            shortest = compute_shortest_election_ticks(plan.heartbeat_ticks)
            plan = replace(plan, election_ticks=max(plan.election_ticks, shortest))
        if not plan.check_quorum:
            # Leases need CheckQuorum. Without it, removed and deaf members also depose leaders.
            plan = replace(
                plan,
                reads="index" if plan.reads == "lease" else plan.reads,
                spares=0,
                outside="cut" if plan.outside == "deaf" else plan.outside,
                toggle_pre_vote=plan.toggle_pre_vote and not plan.pre_vote,
            )
        timeout, drawn_timeout = plan.max_election_timeout, drawn.max_election_timeout
        return replace(
            plan,
            toggle_pre_vote=plan.toggle_pre_vote and "pre_vote" not in self.fields,
            fault_phase=plan.fault_phase * timeout // drawn_timeout,
            session_life=plan.session_life * timeout // drawn_timeout,
            think=plan.think * plan.tick // drawn.tick,
        )


NOTHING_FIXED = FixedSettings()


def compute_shortest_election_ticks(heartbeat_ticks: int) -> int:
    """Return the shortest election timeout with which a follower can miss one heartbeat."""
    return 2 * heartbeat_ticks + 1
