"""Check whether a saved real run was produced by a given scenario.

A run is evidence only for the scenario that it ran. Every setting is compared unless it is listed
here, so that a new setting can't be overlooked.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from itertools import pairwise
from typing import NamedTuple

from simswarm.runner.faults import expand
from simswarm.runner.results.bundle import Bundle
from simswarm.runner.results.changes import ChangedValue, find_changes
from simswarm.runner.state.targets import is_random
from simswarm.scenario.loading.load import load_locked
from simswarm.scenario.loading.stack_files import LOCKED
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model import Event, Scenario
from simswarm.scenario.model.images import shorten_image_name
from simswarm.scenario.secret_key import HIDDEN_PREFIX
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.model.secrets_configs import FINGERPRINT_LENGTH
from simswarm.swarm.model.versions import DEFAULT_ENGINE

_IGNORED_KEYS = (
    "name", "title", "question", "look_for", "seed", "sweep", "audit", "env_file",
    "x-assumed", "x-key", "x-trace",
)  # fmt: skip
_TAKEN_FROM_THE_RUN = ("engine", "gossip", "leader")
"""Settings of the cluster that the simulation of a real run takes from that run."""
_DIGITS = f"[0-9a-f]{{{FINGERPRINT_LENGTH}}}"
_STORED_FINGERPRINT = re.compile(f'(?:{HIDDEN_PREFIX}|sha256: "?)({_DIGITS})')


class ScenarioChanges(NamedTuple):
    """The differences from a run's scenario (`old`) to a given scenario (`new`)."""

    settings: list[ChangedValue]
    """Changed settings that would have altered the real run."""
    estimates: list[ChangedValue]
    """Changed timing estimates, which `calibrate` measures and which don't affect a real run."""
    unknown: list[ChangedValue]
    """Values that simswarm has stored differently, so that a change of the input can't be seen."""


def compare_scenarios(
    bundle: Bundle, scenario: Scenario, *, has_measured_loss: bool = False
) -> ScenarioChanges:
    """Compare the scenario saved in a run's bundle with another scenario.

    Random targets are first resolved to the nodes that the saved run chose. If
    `has_measured_loss` is True, the scenario's packet loss is the one that the real runs measured.
    """
    executed = bundle.load_scenario()
    live = bundle.result.get("live", {})
    executed = expand(executed, executed.seed)
    # Locking gives both sides the same spelling, and the same fingerprints in place of secrets.
    scenario = load_locked(format_locked_scenario(expand(scenario, executed.seed)))
    events = (
        *map(_resolve_random_targets, scenario.events, executed.events),
        *scenario.events[len(executed.events) :],
    )
    scenario = scenario.model_copy(update={"events": events})
    if live.get("undecided"):  # The run was cut short, and its `until` records when.
        scenario = scenario.model_copy(update={"until": executed.until})
    images = (*executed.images, *scenario.images)
    stub_images = {shorten_image_name(image) for image in live.get("stub_images") or ()}
    # What the bundle stores readably gets this user's key as it is loaded, so it is comparable.
    foreign = () if executed.x_key == scenario.x_key else _STORED_FINGERPRINT.findall(bundle.lock)
    changes = ScenarioChanges([], [], [])
    for change in find_changes(
        _dump_comparable_settings(executed, images), _dump_comparable_settings(scenario, images)
    ):
        if _is_timing_estimate_change(change, stub_images, has_measured_loss=has_measured_loss):
            changes.estimates.append(change)
        elif _changes_only_fingerprints(change, foreign) or (
            not bundle.release.is_current and _is_derived_by_release(change)
        ):
            changes.unknown.append(change)
        else:
            changes.settings.append(change)
    return changes


def _changes_only_fingerprints(change: ChangedValue, fingerprints: Collection[str]) -> bool:
    """Return True if two texts are equal, except where the old one has one of the fingerprints."""
    if not (fingerprints and isinstance(change.old, str) and isinstance(change.new, str)):
        return False
    fixed_parts = re.split("|".join(fingerprints), change.old)
    return re.fullmatch(_DIGITS.join(map(re.escape, fixed_parts)), change.new) is not None


def _is_derived_by_release(change: ChangedValue) -> bool:
    """Return True for a proxy's routes, of which each release has read other parts.

    A host that both releases have read must be equal. It is all that is stored of a mounted file.
    """
    is_other_host = change.path[-2:-1] == ("hosts",) and None not in (change.old, change.new)
    return (LOCKED, "upstreams") in pairwise(change.path) and not is_other_host


def _resolve_random_targets(event: Event, executed: Event) -> Event:
    """Replace an event's random targets with the nodes that were actually chosen in a run."""
    if event.verb != executed.verb:
        return event
    drawn = {
        key: getattr(executed.action, key)
        for key in ("node", "source", "target")
        if isinstance(targets := getattr(event.action, key, None), tuple) and is_random(targets)
    }
    groups, executed_groups = (
        getattr(side.action, "groups", None) or () for side in (event, executed)
    )
    if groups and len(groups) == len(executed_groups):
        pairs = zip(groups, executed_groups, strict=True)
        drawn["groups"] = tuple(nodes if is_random(group) else group for group, nodes in pairs)
    return event.model_copy(update={event.verb: event.action.model_copy(update=drawn)})


def _dump_comparable_settings(scenario: Scenario, images: Collection[str]) -> JsonObject:
    """Return the settings to compare, with an entry for each of `images`."""
    behaviours = {name: scenario.image(name) for name in images}
    data = scenario.model_copy(update={"images": behaviours}).model_dump(exclude_none=True)
    for key in _TAKEN_FROM_THE_RUN:
        data["cluster"].pop(key, None)
    # A run that follows the engine of its hosts names the default client.
    if data["cluster"].get("client") == DEFAULT_ENGINE:
        del data["cluster"]["client"]
    return {key: value for key, value in data.items() if key not in _IGNORED_KEYS}


def _is_timing_estimate_change(
    change: ChangedValue, stub_images: Collection[str], *, has_measured_loss: bool
) -> bool:
    match change.path:
        case ("images", _, "pull" | "create" | "start", *_):
            return _has_duration_values(change)
        case ("images", image, "listen", *_):  # With `never`, a run doesn't wait for a port.
            return _has_duration_values(change) and shorten_image_name(image) not in stub_images
        case ("images", image, "healthy" | "stop" | "sigterm" | "exit", *_):
            return shorten_image_name(image) not in stub_images
        case ("cluster", "network", "loss"):
            return change.old is None and has_measured_loss
        case ("cluster", "node", "boot") | ("cluster", "network", "latency"):
            return change.old is None  # A real run reproduces an explicitly configured time.
    return False


def _has_duration_values(change: ChangedValue) -> bool:
    """Return True if neither the old nor the new value is a keyword such as `never`."""
    return not any(isinstance(value, str) and value[:1].isalpha() for value in change[1:])
