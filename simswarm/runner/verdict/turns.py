"""Finds the turns of `crash: each(…)` that haven't tested what they should."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.verdict.facts import RunFacts
from simswarm.runner.verdict.premises import UnmetPremise, format_event_name
from simswarm.scenario.loading.write import format_flow_style
from simswarm.swarm.base.words import join_names, plural


def find_missing_turns(run: RunFacts) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` if the run has ended before the last turn, or a loss was hidden."""
    for number, progress in run.simulation.view.turns.items() if run.end is not None else ():
        event = run.scenario.events[number]
        name = format_event_name(event, number)
        if progress.is_under_way:
            begun = plural(len(progress.begun), "turn")
            message = f"the run ended after {begun}, before the last one was over; remove `until`"
            end = (run.end or 0) / 1e9
            yield UnmetPremise(name, "trigger", message, line=event.line, failed_at=end)
        for service, accepted in progress.hidden:
            message = (
                f"whenever {service} lost its node, the accepted outage of "
                f"{join_names(accepted, 'or')} hid the effect; keep them apart with constraints, "
                f"or accept both, as in unless_down: {format_flow_style([*accepted, service])}"
            )
            yield UnmetPremise(name, "untested", message, line=event.line)
