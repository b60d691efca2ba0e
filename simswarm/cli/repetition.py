"""Repeats a saved run, to obtain what its bundle doesn't store.

What is stored is shown. A repeated run stands in for it only if their traces are equal.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from simswarm.cli.bundles import translate_bundle_errors, warn_of_other_model_versions
from simswarm.cli.exits import InvalidUsage
from simswarm.cli.running import run_with_progress
from simswarm.cli.state import warn
from simswarm.cli.strategy import load_bundle_scenario

if TYPE_CHECKING:
    from simswarm.runner.results.bundle import Bundle
    from simswarm.runner.results.run import Run
    from simswarm.scenario.model import Scenario


def find_repeatable_scenario(bundle: Bundle, strategy: str | None) -> Scenario | None:
    """Return the scenario that repeats a saved run, or None if the run is live or has changed."""
    if "live" in bundle.result:
        return None
    scenario = load_bundle_scenario(bundle, strategy)
    if bundle.release.is_current and not scenario.cluster.strategy.is_custom:
        return scenario
    return scenario if repeat_run(bundle, scenario) else None


def repeat_run(bundle: Bundle, scenario: Scenario) -> Run | None:
    """Run a bundle's scenario again; return None if that isn't the saved run."""
    warn_of_other_model_versions(bundle)
    with translate_bundle_errors(bundle):
        # Another release may end the same run at another time.
        has_own_end = bundle.release.is_current or scenario.hunt is not None
        end = None if has_own_end else round(bundle.result["simulated_seconds"] * 1e9)
    was_interrupted = bundle.result.get("interrupted") is True
    repetition = run_with_progress(scenario, None, end, was_interrupted=was_interrupted)
    return repetition if check_repetition(bundle, repetition) else None


def check_repetition(bundle: Bundle, repetition: Run) -> bool:
    """Return True if a repeated run is the saved run; otherwise warn."""
    from simswarm.runner.results.verification import has_stored_trace

    is_same = has_stored_trace(bundle, repetition)
    strategy = repetition.scenario.cluster.strategy
    if not is_same and not bundle.release.is_current:
        warn("warning: the run has changed in this version, so only its stored trace counts")
    elif not is_same and strategy.is_custom:
        warn(f"warning: this is not the saved run: has {strategy.name} changed, or is it impure?")
    return is_same


def make_unrepeatable_error(bundle: Bundle, detail: str) -> InvalidUsage:
    """Return the error for a detail that only a repetition could show."""
    reason = f"was made by {bundle.release} and runs differently in this version"
    if "live" in bundle.result:
        reason = "is a live run, which can't be repeated"
    return InvalidUsage(
        f"{bundle.path} {reason}, and it doesn't store {detail}; "
        "`simswarm view` shows the saved run, and `simswarm run` simulates its scenario again"
    )
