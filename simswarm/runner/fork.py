"""Repeats a run with additional events at a certain time ("what if").

A fork runs the scenario again with these events, so it is the same run up to that time. Without
events it is the same run throughout.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from simswarm.files.yamltext import Document
from simswarm.runner.faults import expand
from simswarm.runner.support import require_supported_scenario
from simswarm.scenario.loading.fingerprints import has_other_key
from simswarm.scenario.loading.load import load_locked_with_overrides
from simswarm.scenario.loading.secret_mask import list_named_secrets
from simswarm.scenario.loading.variables import exclude_unused_variables, find_used_variables
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model import Event, Scenario
from simswarm.scenario.model.event import TRIGGERS
from simswarm.scenario.private_words import Vocabulary
from simswarm.scenario.secret_key import SecretKey
from simswarm.scenario.text.settings import FlagValue
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import Duration, format_duration

FORK_ID = "fork"


def fork_scenario(
    scenario: Scenario, at: Duration, events: list[str], seed: int | None = None
) -> Scenario:
    """Return the scenario with extra events at time `at`, given as YAML such as `crash: m1`.

    If the scenario has random faults (`nemesis`), they are generated first, from `seed` or by
    default from the scenario's own, so that the new events don't change them.

    Raises:
        ScenarioError: an event is invalid, or has a secret that can't be compared with the run's.
    """
    require_supported_scenario(scenario, scenario.x_mutant)
    if not events:
        return scenario
    scenario = expand(scenario, scenario.seed if seed is None else seed)
    taken = [event.id for event in scenario.events]
    added: dict[str, FlagValue] = {}
    for text in events:
        event = Document(text, "--with").data
        if not isinstance(event, dict):
            raise ScenarioError(f"--with '{text}': expected ACTION: VALUE, such as 'crash: m1'")
        if not _is_triggered_by_added_event(event, added):
            event["at"] = format_duration(at)
        if "id" not in event and FORK_ID not in taken:
            event["id"] = FORK_ID
            taken.append(FORK_ID)
        added[f"events.{len(scenario.events) + len(added)}"] = FlagValue(event, "--with", text)
    # placeholders for the new events, so that errors in them quote the `--with` option
    empty = tuple(Event.model_validate({"at": format_duration(at), "note": FORK_ID}) for _ in added)
    extended = {"events": (*scenario.events, *empty), "env": scenario.all_variables}
    lock = format_locked_scenario(scenario.model_copy(update=extended))
    # The lock has only fingerprints, so the loader couldn't recognize a repeated secret.
    words = Vocabulary(secrets={*list_named_secrets(scenario.origin.written_secrets)})
    changed = load_locked_with_overrides(lock, added, Path(), scenario.origin.key, words)
    if has_other_key(scenario):
        other = load_locked_with_overrides(lock, added, Path(), SecretKey.generate())
        _refuse_secrets(changed, other, len(scenario.events))
    warnings = {**scenario.origin.file_warnings, **changed.origin.file_warnings}
    changed._origin = replace(
        scenario.origin,
        input_files=(*scenario.origin.input_files, *changed.origin.input_files),
        file_warnings=warnings,
        unused_variables=changed.origin.unused_variables,
        written_secrets={**scenario.origin.written_secrets, **changed.origin.written_secrets},
        inherited_images=changed.origin.inherited_images,
        is_changed=True,
    )
    for copied, known in zip(changed.events, scenario.events, strict=False):
        copied._origin = known._origin
    for expectation, expected in zip(changed.expect, scenario.expect, strict=True):
        expectation._origin = expected._origin
    unused = scenario.origin.unused_variables.keys() - find_used_variables((), changed.events)
    recorded = {"x_digest": scenario.x_digest, "x_model_version": scenario.x_model_version}
    changed = changed.with_strategy(scenario.cluster.strategy)
    return exclude_unused_variables(changed, unused).model_copy(update=recorded)


def _refuse_secrets(fork: Scenario, with_other_key: Scenario, first_added: int) -> None:
    """Refuse a fork whose added events depend on the key, because they send a real secret."""
    mine, other = (
        (scenario.copy_of, [event.model_dump() for event in scenario.events[first_added:]])
        for scenario in (fork, with_other_key)
    )
    if mine != other:
        raise ScenarioError(
            "--with: this run was saved with another key for its secrets, or by an earlier "
            "release, so simswarm can't tell whether the event changes a password; "
            "fork the scenario file instead"
        )


def _is_triggered_by_added_event(event: dict[str, Any], added: Mapping[str, FlagValue]) -> bool:
    """Return True if an event's `after` trigger refers to one of the newly added events.

    Raises:
        ScenarioError: The event has any other trigger.
    """
    new = [given.value.get("id") for given in added.values()]
    if str(event.get("after", "")).split("+")[0].strip() in new:
        return True
    for trigger in TRIGGERS:
        if trigger in event:
            raise ScenarioError(f"--with: '{trigger}' is not allowed; --fork-at sets the time")
    return False
