"""Combines proposals into the keys of an override file, and edits to make by hand."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import product
from typing import Any

from simswarm.analysis.audit.fixes.proposal import HEALTH_TEST_KEY, Pin, Proposal
from simswarm.analysis.audit.inputs.origin import StackOrigin, find_origin, is_older_format
from simswarm.runner.results.result import Json

_INTRODUCED_IN = {"order": "3.4", "start_period": "3.4", "preferences": "3.3"}
"""The Compose file version that introduced each key."""


@dataclass(frozen=True)
class Changes:
    """The combined changes of several proposals, split into automatic and manual edits."""

    override: Mapping[str, Json]
    """The keys to write to the override file, by service."""
    by_hand: Mapping[str, Json]
    """The keys that the user must add to the stack file manually, by service."""
    version: str | None
    """The Compose `version` to which a stack must be raised, or None if none is too old."""
    pins: tuple[Pin, ...]

    @property
    def labels(self) -> dict[str, str]:
        """A mapping from each pinning label to the node that gets it when the fixes are tested."""
        return {pin.label: pin.node for pin in self.pins}

    @property
    def complete(self) -> dict[str, Json]:
        """The automatic and manual changes merged, by service."""
        return deep_merge(self.override, self.by_hand)


def combine_proposals(
    chosen: Iterable[tuple[str, Proposal]], origins: Sequence[StackOrigin]
) -> Changes:
    """Combine (service, proposal) pairs into changes that the format of each stack allows."""
    override: Json = {}
    by_hand: Json = {}
    needed: str | None = None
    pins: dict[Pin, None] = {}
    for service, proposal in chosen:
        loaded_version = find_origin(origins, service).loaded_version
        for path, value in proposal.keys.items():
            since = _INTRODUCED_IN.get(path[-1])
            is_too_old = is_older_format(loaded_version, since)
            if is_too_old and is_older_format(needed or loaded_version, since):
                needed = since
            nested = _build_nested_dict((service, *path), value)
            if is_too_old or (path[0] == "healthcheck" and HEALTH_TEST_KEY in proposal.keys):
                by_hand = deep_merge(by_hand, nested)
            else:
                override = deep_merge(override, nested)
        if proposal.pin is not None:
            pins[proposal.pin] = None
            for reader, (path, value) in product(proposal.pin.readers, proposal.pin.keys.items()):
                override = deep_merge(override, _build_nested_dict((reader, *path), value))
    return Changes(override, by_hand, needed, tuple(pins))


def _build_nested_dict(path: Sequence[str], value: Any) -> Json:
    return {path[0]: _build_nested_dict(path[1:], value) if path[1:] else value}


def deep_merge(base: Mapping[str, Any], override: Mapping[str, Any]) -> Json:
    """Return `base` with the keys of `override`, merging the mappings that both have."""
    result = dict(base)
    for key, value in override.items():
        is_nested = isinstance(value, Mapping) and key in result
        result[key] = deep_merge(result[key], value) if is_nested else value
    return result
