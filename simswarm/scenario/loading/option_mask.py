"""Masks what reports repeat of their input: `--set`, `--with`, and the excerpts of problems.

A private part gets the fingerprint that the loader gives it, so the masked option repeats the run.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from typing import Any

from simswarm.files.problems import Problem
from simswarm.files.secret_values import MIN_SECRET_LENGTH
from simswarm.files.yamltext import Document
from simswarm.scenario.grammar.forms import get_source_text
from simswarm.scenario.loading.event_strings import (
    StackMapper,
    convert_string,
    map_command_line,
    map_spec,
)
from simswarm.scenario.loading.secret_mask import SecretMask
from simswarm.scenario.loading.write import format_flow_style
from simswarm.scenario.model import Scenario
from simswarm.scenario.secret_key import SecretKey
from simswarm.scenario.text.settings import parse_setting, split_path

_STACK_SECTION = re.compile(r"services|networks|volumes|secrets|configs|x-(?!simswarm).+")
_FLAG = r"""(?<![\w-])-[\w.-]+[ =,"']*"""


def mask_setting(text: str, scenario: Scenario) -> str:
    """Return a valid `PATH=VALUE` without secrets. `scenario` was loaded with that setting."""
    path, value = parse_setting(text)
    masked = mask_value(tuple(map(str, split_path(path))), value, scenario)
    return text if masked == value else f"{path}={format_flow_style(masked)}"


def mask_event(text: str, scenario: Scenario) -> str:
    """Return the YAML mapping of a scenario's new event without secrets."""
    event = Document(text, "--with").data
    masked = mask_value(("events",), event, scenario)
    return text if masked == event else format_flow_style(masked)[1:-1]


def mask_value(path: tuple[str, ...], value: Any, scenario: Scenario) -> Any:
    """Return the data for a path of a scenario without its private parts."""
    if path[0] not in ("stack", "events", "env"):
        return value
    mask = SecretMask.for_scenario(scenario, scenario.origin.key)
    match path:
        case ("env", name) if name in scenario.env:  # Its uses have decided what is private.
            text, stored = get_source_text(value), scenario.env[name].value
            if mask.reveal(stored) == text:
                return value if stored == text else stored
        case ("env",) if isinstance(value, dict):
            return {name: mask_value(("env", name), value[name], scenario) for name in value}
    return _mask_data(path, value, mask)


def mask_excerpts(problems: list[Problem], documents: Iterable[Document]) -> list[Problem]:
    """Replace the private words of scenarios and stacks by asterisks in the problems' excerpts."""
    if not any(problem.excerpt for problem in problems):
        return problems
    mask = SecretMask(SecretKey.generate())
    for document in (part for own in documents for part in (own, *own.included.values())):
        is_scenario = isinstance(document.data, dict) and "simswarm" in document.data
        _mask_data(() if is_scenario else ("stack",), document.data, mask)
    forms = (form for word in mask.secrets.values() for form in (word, word.replace("$", "$$")))
    spellings = {written for form in forms for written in (form, json.dumps(form)[1:-1])}
    masked = _hide_words(spellings, {line for problem in problems for _, line in problem.excerpt})
    return [
        problem._replace(excerpt=tuple((number, masked[line]) for number, line in problem.excerpt))
        for problem in problems
    ]


def _hide_words(words: Iterable[str], lines: Iterable[str]) -> dict[str, str]:
    """Map each line to a copy with asterisks for the words, even for those that are half hidden.

    A `Document` has already hidden what looks secret, which may be only a password's beginning.
    """
    masked = {line: list(line) for line in lines}
    for word in words:
        long_enough = (line for line in masked if len(line) >= len(word))
        candidates = [line for line in long_enough if word in line or "*" in line]
        if not candidates:
            continue
        # A plain or short word may be a key or a name elsewhere in the line.
        is_ordinary = len(word) < MIN_SECRET_LENGTH or (word.isalpha() and word.islower())
        spelling = "".join(f"[{re.escape(character)}*]" for character in word)
        pattern = re.compile(rf"(?={_FLAG if is_ordinary else ''}({spelling})(?![a-z]))")
        for line in candidates:
            for found in pattern.finditer(line):
                masked[line][found.start(1) : found.end(1)] = "*" * len(word)
    return {line: "".join(characters) for line, characters in masked.items()}


def _mask_data(path: tuple[str, ...], value: Any, mask: SecretMask) -> Any:
    keys = tuple("" if key.isdecimal() else key for key in path)
    is_in_stack = not {"stack", "deploy"}.isdisjoint(keys)
    sections = [at for at, key in enumerate(keys) if is_in_stack and _STACK_SECTION.fullmatch(key)]
    if sections:
        return StackMapper(mask.convert, {}).map(value, keys[sections[0] :])
    match keys, value:
        case _, dict():
            return {key: _mask_data((*path, str(key)), value[key], mask) for key in value}
        case (*_, "update", "command"), list():
            words = tuple(map(get_source_text, value))
            masked = map_spec(words, mask.convert, "command")
            return value if masked == words else list(masked)
        case _, list():
            return [_mask_data((*path, "0"), item, mask) for item in value]
        case _, None:
            return None
    text = get_source_text(value)
    masked = _mask_text(keys, text, mask)
    return value if masked == text else masked


def _mask_text(keys: tuple[str, ...], text: str, mask: SecretMask) -> str:
    match keys:
        case (*_, "docker") | (*_, "docker", "command"):
            return map_command_line(text, mask.convert, {})
        case (*_, "update", "command") | (*_, "update", "command", ""):
            return convert_string("command", "", text, mask.convert)
        case (*_, "update", "labels", key):
            return convert_string("label", key, text, mask.convert)
        case (*_, "update", "env", name):
            return mask.add_variable(name, text)
        case (*_, "env", name) if (name, text) not in mask.known.needed_variables:
            return mask.add_variable(name, text)
    return text
