"""Loads the locked scenario of a saved run, in order to run it with another seed or other settings.

A locked scenario names its first leader and the nodes that its random targets drew, and lists the
faults that its nemesis drew. These depend on the seed and on the cluster, so they are drawn again,
as in a run of the original file.
"""

from __future__ import annotations

from dataclasses import replace

from simswarm.files.yamltext import Document
from simswarm.runner.faults import expand
from simswarm.runner.results.bundle import Bundle
from simswarm.scenario.loading.load import (
    LOCKED,
    Settings,
    load_locked,
    load_untrusted_with_overrides,
)
from simswarm.scenario.loading.write import format_locked_scenario, format_scenario_data
from simswarm.scenario.model import Scenario
from simswarm.scenario.secret_key import SecretKey


def load_saved_scenario(
    bundle: Bundle, settings: Settings, seed: int | None, key: SecretKey
) -> Scenario:
    """Return the scenario of a saved run, which may be someone else's.

    Args:
        bundle: The saved run.
        settings: Values that override those of the run, keyed by path.
        seed: The seed of the new run, or None for the scenario's seed.
        key: The key for the secrets that the settings or later events add.

    Raises:
        ScenarioErrors: The scenario or a setting is invalid.
    """
    bundle.load_scenario()  # Only a valid scenario is known to have the right shape.
    lock = _restore_random_choices(bundle)
    scenario = load_locked(lock, key)
    original = _find_scenario_before_draw(scenario)
    if original is not None and (settings or seed not in (None, scenario.seed)):
        scenario = _draw_faults_again(scenario, original, settings, seed)
    elif settings:
        scenario = load_untrusted_with_overrides(lock, settings, key)
    # Reports would otherwise point to the lines of a file that the user doesn't have.
    return scenario.with_origin(replace(scenario.origin, file=""))


def _restore_random_choices(bundle: Bundle) -> str:
    """Return a bundle's locked scenario with its random targets and its leader as written."""
    written = bundle.meta.get("random_events", {})
    data = Document(bundle.lock, LOCKED).data
    if bundle.meta.get("seeded_leader"):
        data.get("cluster", {}).pop("leader", None)
    events = enumerate(data.get("events", ()))
    return format_scenario_data(
        data | {"events": [written.get(str(index), event) for index, event in events]}
    )


def _find_scenario_before_draw(saved: Scenario) -> Scenario | None:
    """Return the scenario from which the saved run's nemesis drew its faults.

    Return None if there is no nemesis, or if the faults aren't those of the seed: `shrink` or the
    user has then chosen them.
    """
    if saved.nemesis is None:
        return None
    drawn = list(saved.drawn_events)
    count = saved.events.index(drawn[0]) if drawn else len(saved.events)
    nemesis = saved.nemesis.model_copy(update={"drawn": False})
    original = saved.model_copy(update={"events": saved.events[:count], "nemesis": nemesis})
    again = expand(original, saved.seed).drawn_events
    is_same = [event.model_dump() for event in again] == [event.model_dump() for event in drawn]
    return original if is_same else None


def _draw_faults_again(
    saved: Scenario, original: Scenario, settings: Settings, seed: int | None
) -> Scenario:
    """Apply the settings, and draw new faults. The events that a fork has added stay last."""
    added = saved.events[len(original.events) + len(saved.drawn_events) :]
    undrawn = original.model_copy(update={"events": (*original.events, *added)})
    changed = load_untrusted_with_overrides(
        format_locked_scenario(undrawn), settings, saved.origin.key
    )
    if not added:
        return changed
    count = len(original.events)
    before_fork = changed.model_copy(update={"events": changed.events[:count]})
    drawn = expand(before_fork, changed.seed if seed is None else seed)
    return drawn.model_copy(update={"events": (*drawn.events, *changed.events[count:])})
