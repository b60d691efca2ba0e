"""Advises on a deploy that failed for lack of an external network, secret or config."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.initial_stacks import NOT_FOUND
from simswarm.runner.verdict.hints.failure import Failure
from simswarm.runner.verdict.hints.wording import list_briefly
from simswarm.scenario.loading.externals import find_missing_resources
from simswarm.scenario.loading.write import format_flow_style


def advise_on_external_resources(failure: Failure) -> Iterator[str]:
    """Yield the missing resources, and the keys that declare them."""
    refusals = failure.run.simulation.view.action_results.not_deployed
    errors = [error for error in refusals.values() if any(words in error for words in NOT_FOUND)]
    if not errors:
        return
    missing = find_missing_resources(failure.run.scenario)
    missing.pop("volumes", None)  # Docker creates an empty one.
    names = [name for names in missing.values() for name in names]
    # Docker's error names only the first, but the next deploy would fail for the others.
    if any(name in error for name in names for error in errors):
        verb = "is" if len(names) == 1 else "are"
        yield f"{list_briefly(map(repr, names))} {verb} external, and never created."
        yield f"Add to the scenario: cluster: {format_flow_style({'existing': missing})}"
