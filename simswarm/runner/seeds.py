"""The seeds that give a scenario file its verdict, under both `simswarm run` and pytest.

A pass is repeated with further seeds, because one seed may have been lucky.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Protocol, TypeVar

if TYPE_CHECKING:
    from simswarm.scenario.model import Scenario
    from simswarm.swarm.base.trace.scenario import Verdict

SEEDS = range(1, 6)
"""The seeds that are tried unless the user chooses one. The first is the default of `seed`."""


class _HasVerdict(Protocol):
    @property
    def verdict(self) -> Verdict: ...


_Result = TypeVar("_Result", bound=_HasVerdict)


def may_try_several_seeds(scenario: Scenario) -> bool:
    """Return True if a scenario has expectations, and leaves the choice of the seed open."""
    # A recorded digest belongs to one seed, even if that is the default.
    has_seed = "seed" in scenario.model_fields_set or scenario.x_digest is not None
    return bool(scenario.expect) and scenario.hunt is None and not has_seed


def find_deciding_result(results: Iterable[_Result]) -> _Result:
    """Return the result of the first seed, unless that seed passes and a later seed fails.

    Args:
        results: At least one result, in the order of the seeds. The iteration ends as soon as the
            verdict is certain, so a lazy iterable runs no needless seed.
    """
    remaining = iter(results)
    first = next(remaining)
    if first.verdict != "pass":
        return first
    return next((result for result in remaining if result.verdict == "fail"), first)
