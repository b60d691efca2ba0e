"""Masks the secrets in the text of `--set` and `--with`, which reports print and bundles store.

A secret gets the fingerprint that the loader gives it, so the masked option repeats the run.
"""

from __future__ import annotations

import re
from itertools import pairwise
from typing import Any

from simswarm.files.secret_values import (
    extract_value_name,
    is_password_flag,
    is_secret,
    replace_secrets_in_line,
)
from simswarm.files.yamltext import Document
from simswarm.scenario.grammar.forms import get_source_text
from simswarm.scenario.loading.event_strings import list_events_with_stacks
from simswarm.scenario.loading.secret_mask import SecretMask
from simswarm.scenario.loading.write import format_flow_style
from simswarm.scenario.model import Event, Scenario
from simswarm.scenario.model.actions import Docker
from simswarm.scenario.secret_key import SecretKey
from simswarm.scenario.text.settings import parse_setting, split_path

_NAMED_VALUES = frozenset(("env", "environment", "labels", "args", "options", "driver_opts"))
"""The keys below which the user names values. Elsewhere, `auth` may be the name of a service."""
_SECTIONS_WITH_SERVICES = ("stack", "events")
_COMMAND = re.compile(r"(events\.([0-9]+\.)?)?docker(\.command)?")
_REFERENCE = re.compile(r"(?<!\$)\$[{A-Za-z_]")


def mask_setting(text: str, scenario: Scenario) -> str:
    """Return a valid `PATH=VALUE` without secrets. `scenario` was loaded with that setting."""
    path, value = parse_setting(text)
    keys = tuple(map(str, split_path(path)))
    mask = SecretMask(scenario.origin.key)
    if keys[0] in _SECTIONS_WITH_SERVICES:
        # The setting may repeat a secret that has its name elsewhere in the scenario.
        mask.secrets |= scenario.origin.written_secrets
        mask.mask_all(list_events_with_stacks(scenario))
    masked = _mask_value(keys, value, mask)
    return text if masked == value else f"{path}={format_flow_style(masked)}"


def mask_known_secrets(text: str, scenario: Scenario) -> str:
    """Return the YAML mapping of an event, in whose docker command a scenario's secrets are masked.

    The loader can't do that, because it adds the event to the masked scenario.
    """
    event = Document(text, "--with").data
    if not (isinstance(event, dict) and "docker" in event and scenario.origin.written_secrets):
        return text
    mask = SecretMask(scenario.origin.key, dict(scenario.origin.written_secrets))
    masked = event | {"docker": _mask_value(("docker",), event["docker"], mask)}
    return text if masked == event else format_flow_style(masked)[1:-1]


def mask_event(text: str, key: SecretKey) -> str:
    """Return the YAML mapping of an event without secrets."""
    event = Document(text, "--with").data
    masked = _mask_value((), event, SecretMask(key))
    return text if masked == event else format_flow_style(masked)[1:-1]


def _mask_value(path: tuple[str, ...], value: Any, mask: SecretMask) -> Any:
    match value:
        case dict():
            return {key: _mask_value((*path, str(key)), value[key], mask) for key in value}
        case list():
            return [
                _mask_value(("args", "PASSWORD") if _is_password(flag, item) else path, item, mask)
                for flag, item in pairwise(("", *value))
            ]
        case None:
            return None
        case str() if _COMMAND.fullmatch(".".join(path)):
            event = Event.model_construct(docker=Docker(command=value))
            command = mask.mask(event, ()).docker
            assert command is not None
            return command.command
    text = get_source_text(value)
    masked = _mask_text(path, text, mask)
    return value if masked == text else masked


def _is_password(flag: object, word: object) -> bool:
    return is_password_flag(str(flag)) and not str(word).startswith(("--", "/"))


def _mask_text(path: tuple[str, ...], text: str, mask: SecretMask) -> str:
    is_interpolated = "services" in path or "stack" in path
    has_names = any(key in _NAMED_VALUES or key.startswith("x-") for key in path)
    if has_names and not (is_interpolated and _REFERENCE.search(text)):
        is_entry = path[-1] in _NAMED_VALUES
        name, _, value = text.partition("=") if is_entry else (".".join(path), "", text)
        name = extract_value_name(name)
        real = value.replace("$$", "$") if is_interpolated else value
        if is_secret(name, real) and (masked := mask.add_variable(name, real)) != real:
            return text.removesuffix(value) + (
                masked.replace("$", "$$") if is_interpolated else masked
            )
    masked = replace_secrets_in_line(text, mask.add_variable)
    if is_interpolated and "$" not in masked.replace("$$", ""):
        return mask.mask_repetitions(masked.replace("$$", "$")).replace("$", "$$")
    return mask.mask_repetitions(masked)
