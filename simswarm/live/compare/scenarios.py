"""Find out whether a saved real run is a run of a given scenario.

A run is evidence only for the scenario that it ran. Every setting is compared unless it is listed
here, so that a new setting can't be overlooked.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from simswarm.runner.faults import expand
from simswarm.runner.results.bundle import Bundle
from simswarm.runner.results.changes import ChangedValue, find_changes
from simswarm.runner.results.result import Json
from simswarm.runner.state.targets import is_random
from simswarm.scenario.loading.load import load_locked
from simswarm.scenario.loading.write import lock
from simswarm.scenario.model import Event, Scenario
from simswarm.scenario.model.images import plain_name

_WITHOUT_EFFECT = (
    *("name", "title", "question", "look_for", "seed", "sweep", "audit", "env_file"),
    *("x-assumed", "x-trace"),
)
_TAKEN_FROM_THE_RUN = ("engine", "gossip")
"""Settings of the cluster that `as_it_ran` replaces."""


class ScenarioChanges(NamedTuple):
    """The differences from a run's scenario (`old`) to a given scenario (`new`)."""

    settings: list[ChangedValue]
    """With these, the real run would have been a different one."""
    estimates: list[ChangedValue]
    """Times that `calibrate` measures, and that the real run didn't take from its scenario."""


def compare_scenarios(bundle: Bundle, scenario: Scenario) -> ScenarioChanges:
    """Compare the scenario in a bundle with another scenario, given the run's random choices."""
    played, live = load_locked(bundle.lock), bundle.result.get("live", {})
    played = expand(played, played.seed)
    # Locking gives both sides the same spelling, and the same fingerprints in place of secrets.
    scenario = load_locked(lock(expand(scenario, played.seed)))
    events = (
        *map(_with_drawn_targets, scenario.events, played.events),
        *scenario.events[len(played.events) :],
    )
    scenario = scenario.model_copy(update={"events": events})
    if live.get("undecided"):  # The run was cut short, and its `until` records when.
        scenario = scenario.model_copy(update={"until": played.until})
    images = (*played.images, *scenario.images)
    stand_ins = {plain_name(image) for image in live.get("stand_ins") or ()}
    changes = ScenarioChanges([], [])
    for change in find_changes(_dump(played, images), _dump(scenario, images)):
        (changes.estimates if _is_estimate(change, stand_ins) else changes.settings).append(change)
    return changes


def _with_drawn_targets(event: Event, played: Event) -> Event:
    """Replace an event's random targets by the nodes that a run has drawn for them."""
    if event.verb != played.verb:
        return event
    drawn = {
        key: getattr(played.action, key)
        for key in ("node", "source", "target")
        if isinstance(targets := getattr(event.action, key, None), tuple) and is_random(targets)
    }
    groups, played_groups = (getattr(side.action, "groups", None) or () for side in (event, played))
    if groups and len(groups) == len(played_groups):
        pairs = zip(groups, played_groups, strict=True)
        drawn["groups"] = tuple(nodes if is_random(group) else group for group, nodes in pairs)
    return event.model_copy(update={event.verb: event.action.model_copy(update=drawn)})


def _dump(scenario: Scenario, images: Collection[str]) -> Json:
    """Return the settings to compare, with an entry for each of `images`."""
    behaviours = {name: scenario.image(name) for name in images}
    data = scenario.model_copy(update={"images": behaviours}).model_dump(exclude_none=True)
    for key in _TAKEN_FROM_THE_RUN:
        del data["cluster"][key]
    return {key: value for key, value in data.items() if key not in _WITHOUT_EFFECT}


def _is_estimate(change: ChangedValue, stand_ins: Collection[str]) -> bool:
    match change.path:
        case ("images", _, "pull" | "create" | "start", *_):
            return _are_times(change)
        case ("images", image, "listen" | "healthy" | "stop", *_):
            return _are_times(change) and plain_name(image) not in stand_ins
        case ("cluster", "node", "boot") | ("cluster", "network", "latency"):
            return change.old is None  # A real run acts out a time that is written.
    return False


def _are_times(change: ChangedValue) -> bool:
    """Return False if either value is a word for a failure, such as `never` or `missing`."""
    return not any(isinstance(value, str) and value[:1].isalpha() for value in change[1:])
