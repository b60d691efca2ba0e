"""Verifies the contents of a bundle against a replay of its scenario.

Comparing digests isn't enough, because the trace or result may have been edited without changing
the stored digest.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from itertools import zip_longest

from simswarm.runner.results.bundle import META, RESULT, TRACE, VIEWS, Bundle
from simswarm.runner.results.changes import ChangedValue, find_changes
from simswarm.runner.results.run import Run
from simswarm.runner.verdict.premises import UnmetPremise
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import DesiredCountChanged, ExpectationDecided

_NOT_REPEATABLE = (
    "bundle",
    "model_version",
    "passed_seeds",
    "recorded_digest",
    "remarks",
    "simswarm",
    "spared",
    "timing",
    "warnings",
)
"""Keys of a result that depend on the installation, or on files and runs outside the bundle."""


def restore_verdict_of_seeds(bundle: Bundle, replay: Run) -> None:
    """Give a replay the unmet premises that the other seeds of its saved run have shown."""
    stored = bundle.result
    if replay.verdict == "pass" and replay.seed in stored.get("passed_seeds", ()):
        premises = [UnmetPremise(**premise) for premise in stored.get("unmet_premises", ())]
        if premises:
            replay._add_unmet_premises(premises)


def verify_bundle(bundle: Bundle, replay: Run) -> list[str]:
    """Describe each difference between a bundle and its replay; the trace comes first.

    Raises:
        BundleError: a part of the bundle can't be read.
    """
    differences = list(_compare_traces(bundle, replay))
    changes = {
        RESULT: filter(
            _is_significant_change, find_changes(bundle.result, _round_trip_json(replay.result))
        ),
        META: find_changes(
            bundle.meta, bundle.meta | {"seed": replay.seed, "digest": replay.digest}
        ),
        # A run may be saved without views.
        VIEWS: find_changes(bundle.views, _round_trip_json(replay._views) if bundle.views else []),
    }
    for part, found in changes.items():
        differences += [
            f"{part}: {change.describe('the bundle', 'the replay')}" for change in found
        ]
    return differences + [f"{part}: changed after the run" for part in bundle.edited_parts]


def has_stored_trace(bundle: Bundle, repetition: Run) -> bool:
    """Return True if a repeated run has the bundle's trace, and so may stand in for the saved run.

    Another release may judge the same run differently, and end it at another time. Its judgements
    and its last instant therefore don't count.
    """
    if repetition.result["trace_digest"] == bundle.result.get("trace_digest"):
        return True
    if bundle.release.is_current:
        return False
    end = bundle.result.get("simulated_seconds", 0)
    traces = (_select_facts(records, end) for records in (bundle.trace(), repetition._records))
    return all(stored == repeated for stored, repeated in zip_longest(*traces))


def _select_facts(records: Iterable[TraceRecord], end: float) -> Iterator[TraceRecord]:
    for record in records:
        is_judgement = isinstance(record, ExpectationDecided | DesiredCountChanged)
        if record.t < end and not (is_judgement or record.is_full_only):
            yield record


def _compare_traces(bundle: Bundle, replay: Run) -> Iterator[str]:
    """Yield only the first record that differs, since later differences follow from it."""
    replayed = (record.line() for record in replay._records)
    for number, pair in enumerate(zip_longest(bundle.lines(), replayed), 1):
        if pair[0] != pair[1]:
            old, new = (
                "(no more records)" if line is None else line.decode(errors="replace")
                for line in pair
            )
            yield f"{TRACE}: record {number}: {old} became {new}"
            return


def _round_trip_json(value: object) -> object:
    return json.loads(json.dumps(value))


def _is_significant_change(change: ChangedValue) -> bool:
    # Line numbers refer to the original file in the bundle, and to the locked one in the replay.
    # `worst` comes from runs outside the bundle.
    match change:
        case ((key, *_), _, _) if key in _NOT_REPEATABLE:
            return False
        case ((*_, "line"), int(), int()) | (("expectations", _, "worst"), _, _):
            return False
    return True
