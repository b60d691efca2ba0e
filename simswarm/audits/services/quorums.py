"""Finds the quorums that the experiments can't test, because they omit some of the members."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from simswarm.scenario.model import Scenario
from simswarm.scenario.model.applications import Quorum
from simswarm.scenario.programs.quorums import count_members
from simswarm.scenario.programs.services import Services


def describe_reduced_quorums(scenario: Scenario, audited: Collection[str]) -> Iterator[str]:
    """Yield the declared quorums whose majority is smaller without their skipped members.

    The experiments would let such a quorum survive more failures than it does.
    """
    services = Services(scenario)
    quorums = set()
    for name, application in scenario.applications.items():
        if isinstance(application.state, Quorum):
            listed = map(services.find_preferring_exact_name, (name, *application.state.quorum))
            quorums.add(tuple(sorted({member.name for meant in listed for member in meant})))
    for members in sorted(quorums):
        # The others still wait for a member with 0 replicas.
        votes = {name: max(1, count_members(services.by_name[name])) for name in members}
        remaining = sum(votes[name] for name in members if name in audited)
        if remaining and remaining // 2 < sum(votes.values()) // 2:
            skipped = ", ".join(name for name in members if name not in audited)
            yield f"the quorum of {', '.join(members)}, since the experiments omit {skipped}"
