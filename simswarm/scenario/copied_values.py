"""Lets a copied swarm compare its keyed fingerprints with readable values, without the key.

The files of a copy have plain fingerprints, so that they work on any machine. The loader applies
the key to them. A replay can't do that for the readable values that a deploy sends, so the locked
scenario lists their keyed fingerprints under `copy.readable`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import product

from simswarm.scenario.masking import list_strings
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.redaction import extract_fingerprint
from simswarm.scenario.secret_key import HIDDEN_PREFIX, NO_KEY
from simswarm.scenario.specs import list_services, list_stacks
from simswarm.swarm.model.secrets_configs import fingerprint
from simswarm.swarm.wire.control import CreateService, UpdateService

_DIGITS = "[0-9a-f]{6}(?:-(?:host|or)-[0-9a-f]{6})*"
_FINGERPRINT = re.compile(f"(?:{HIDDEN_PREFIX})?{_DIGITS}")


def match_fingerprints(stored: str, sent: str, variables: Sequence[str]) -> list[tuple[str, str]]:
    """Pair each fingerprint in `sent` with the part of `stored` that is in its place.

    Return nothing if `sent` has no fingerprint, or if the strings differ elsewhere. `variables` are
    the fingerprints of the secret variables, which have no prefix.
    """
    patterns = (f"{HIDDEN_PREFIX}{_DIGITS}", *map(re.escape, variables))
    parts = re.split(f"({'|'.join(patterns)})", sent)
    if len(parts) == 1 or not stored.startswith(parts[0]):
        return []
    found = re.fullmatch("(.+)".join(map(re.escape, parts[::2])), stored, re.DOTALL)
    return list(zip(parts[1::2], found.groups(), strict=True)) if found else []


@dataclass(slots=True)
class CopiedValues:
    """The strings and configs of a copied swarm, and of the events that change it."""

    _variables: set[tuple[str, str]] = field(default_factory=set)
    _strings: dict[str, set[str]] = field(default_factory=dict)
    """The strings of the containers, by the name of their field."""
    _configs: set[str] = field(default_factory=set)

    def add(self, scenario: Scenario) -> None:
        """Collect the values of a scenario's stacks and events."""
        specs = [spec for _, spec in list_services(scenario)]
        for event in scenario.events:
            match event.action:
                case actions.Update(env=env) if env:
                    self._variables.update(env.items())
                case actions.Call(request=CreateService(spec=spec) | UpdateService(spec=spec)):
                    specs.append(spec)
        for spec in specs:
            container = spec.task.container
            self._variables.update(entry.partition("=")[::2] for entry in container.env)
            for name in container.__struct_fields__:
                strings = self._strings.setdefault(name, set())
                strings.update(list_strings(getattr(container, name)))
        for _, stack in list_stacks(scenario):
            configs = (file.data for _, file in stack.config.configs)
            self._configs.update(data.decode(errors="surrogateescape") for data in configs)

    def identify(self, scenario: Scenario, reveal: Callable[[str], str]) -> Scenario:
        """Return the scenario with an entry in `copy.readable` for each value that it may compare.

        Args:
            scenario: A scenario with a `copy` section.
            reveal: Restores the secrets in a value, which the copy has hidden as a whole.
        """
        assert scenario.copy_of is not None
        if scenario.x_key == NO_KEY:
            return scenario
        readable: Mapping[str, str] = scenario.copy_of.readable or {}
        secret = [item.value for item in scenario.all_variables.values() if item.is_hidden]
        found = {
            fingerprint(_encode(value)): scenario.origin.key.identify(_encode(reveal(value)))
            for value in sorted(set(self._list_comparable_values(secret)))
            if value and extract_fingerprint(value) is None and "\0" not in value
        }
        copy = scenario.copy_of.model_copy(update={"readable": {**found, **readable} or None})
        return scenario.model_copy(update={"copy_of": copy})

    def _list_comparable_values(self, secret: Sequence[str]) -> Iterator[str]:
        """Yield the values in whose place another stack or event has a fingerprint."""
        hidden = {name for name, value in self._variables if _FINGERPRINT.fullmatch(value)}
        yield from (value for name, value in self._variables if name in hidden)
        if any(map(extract_fingerprint, self._configs)):
            yield from self._configs
        for strings in self._strings.values():
            masked = {text for text in strings if any(p in text for p in (HIDDEN_PREFIX, *secret))}
            for sent, stored in product(masked, strings):
                yield from (part for _, part in match_fingerprints(stored, sent, secret))


def _encode(text: str) -> bytes:
    return text.encode(errors="surrogateescape")
