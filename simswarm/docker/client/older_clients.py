"""Refuses flags and values that require a newer Docker CLI or Engine than the simulated one.

The flag definitions are not versioned: they accept everything that any supported client accepts.

Source: docker/cli opts and cli/command at the tags from v20.10.24 to v28.2.2.
"""

from __future__ import annotations

import re

from simswarm.docker import values
from simswarm.docker.api.versions import get_default_api
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.flags import ParsedArguments, UsageError, go_quote
from simswarm.swarm.model.versions import get_version_rules

_FLAGS = {"oom-score-adj": (27, 1), "ipv4": (28,)}
"""The first client version that supports each flag."""
_MOUNT_KEYS = {"bind-recursive": 25, "volume-subpath": 26}
_API_WITH_OOM_SCORE = 46


def refuse_newer_syntax(parsed: ParsedArguments, versions: ClientChoice) -> None:
    """Raise `UsageError` for the first flag or value that needs a later client or engine."""
    for name, texts in parsed.given.items():
        if not versions.is_at_least(*_FLAGS.get(name, ())):
            raise UsageError(f"unknown flag: --{name}", f"--{name}")
        for text in texts:
            if reason := _find_refusal_reason(name, text, versions):
                raise parsed.flags[name].refuse(text, reason)
    engine = versions.engine_name
    if "health-start-interval" in parsed.given and not get_version_rules(engine).start_interval:
        flag = "--health-start-interval"
        raise UsageError(f"{flag} needs Docker Engine 25, but cluster.engine is {engine}", flag)
    api = get_default_api(engine).newest
    if "oom-score-adj" in parsed.given and api < _API_WITH_OOM_SCORE:
        needed = f'"--oom-score-adj" requires API version 1.{_API_WITH_OOM_SCORE}'
        raise UsageError(f"{needed}, but the Docker daemon API version is 1.{api}")


def _find_refusal_reason(flag: str, text: str, versions: ClientChoice) -> str | None:
    """Return the client's error for a value that only later versions accept, or else None."""
    match flag:
        case "host" | "host-add" if not versions.is_at_least(25) and re.search(r"=|:\[", text):
            _, colon, address = text.partition(":")
            if colon:
                return f"invalid IP address in add-host: {go_quote(address)}"
            return f"bad format for add-host: {go_quote(text)}"
        case "mount" | "mount-add":
            for part in values.split_comma_separated(text):
                key = part.partition("=")[0].lower()
                if not versions.is_at_least(_MOUNT_KEYS.get(key, 0)):
                    return f"unexpected key '{key}' in '{part}'"
        case "placement-pref" | "placement-pref-add" | "placement-pref-rm":
            if text.count("=") > 1 and not versions.is_at_least(23):
                return values.NO_PREFERENCE
    return None
