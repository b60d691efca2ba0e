"""Refuse the flags and values that the chosen client or engine is too old for.

The tables of flags have no version: they take what any client takes.

Source: docker/cli opts and cli/command at the tags from v20.10.24 to v28.2.2.
"""

from __future__ import annotations

import re

from simswarm.docker import values
from simswarm.docker.api.versions import api_of
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.flags import Parsed, UsageError, quoted
from simswarm.swarm.model.versions import rules_of

_FLAGS = {"oom-score-adj": (27, 1), "ipv4": (28,)}
"""The first client with each flag."""
_MOUNT_KEYS = {"bind-recursive": 25, "volume-subpath": 26}
_API_WITH_OOM_SCORE = 46


def refuse_newer_syntax(parsed: Parsed, versions: ClientChoice) -> None:
    """Raise `UsageError` for the first flag or value that needs a later client or engine."""
    for name, texts in parsed.given.items():
        if not versions.is_at_least(*_FLAGS.get(name, ())):
            raise UsageError(f"unknown flag: --{name}", f"--{name}")
        for text in texts:
            if reason := _refusal(name, text, versions):
                raise parsed.flags[name].refuse(text, reason)
    engine = versions.engine_name
    if "health-start-interval" in parsed.given and not rules_of(engine).start_interval:
        flag = "--health-start-interval"
        raise UsageError(f"{flag} needs Docker Engine 25, cluster.engine is {engine}", flag)
    api = api_of(engine).newest
    if "oom-score-adj" in parsed.given and api < _API_WITH_OOM_SCORE:
        needed = f'"--oom-score-adj" requires API version 1.{_API_WITH_OOM_SCORE}'
        raise UsageError(f"{needed}, but the Docker daemon API version is 1.{api}")


def _refusal(flag: str, text: str, versions: ClientChoice) -> str:
    """Return why the client refuses a value that later ones take; empty if it doesn't."""
    match flag:
        case "host" | "host-add" if not versions.is_at_least(25) and re.search(r"=|:\[", text):
            _, colon, address = text.partition(":")
            if colon:
                return f"invalid IP address in add-host: {quoted(address)}"
            return f"bad format for add-host: {quoted(text)}"
        case "mount" | "mount-add":
            for part in values.comma_separated(text):
                key = part.partition("=")[0].lower()
                if not versions.is_at_least(_MOUNT_KEYS.get(key, 0)):
                    return f"unexpected key '{key}' in '{part}'"
        case "placement-pref" | "placement-pref-add" | "placement-pref-rm":
            if text.count("=") > 1 and not versions.is_at_least(23):
                return values.NO_PREFERENCE
    return ""
