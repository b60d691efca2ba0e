"""Represents and formats assumptions: values that simswarm chose because a scenario omits them."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress

from simswarm.scenario.text.settings import SettingPathError, split_path
from simswarm.swarm.base.values import Value
from simswarm.swarm.base.words import join_names

HEALTH_CHECK = "model.health_check"
"""The key of the assumption that the command of a health check detects the simulated health."""
IMAGE_HEALTH_CHECK = "model.image_health_check"
BIND_SOURCES = "model.bind_sources"
VOLUME_DRIVERS = "model.volume_drivers"
LOG_SERVERS = "model.log_servers"
READ_VOLUMES = "model.read_volumes"
UNREAD_FILES = "model.unread_files"
_LIST_TOPICS = {
    BIND_SOURCES: "every node has {}",
    VOLUME_DRIVERS: "every node has the volume driver {}",
    LOG_SERVERS: "every node reaches the log server {}",
    READ_VOLUMES: "every node has the files of the volume {}",
    UNREAD_FILES: "no further route or guard in {}",
}
"""The phrases for the assumptions whose value is a list, with a place for its first entries."""
_NAMED_ENTRIES = 2
MAX_SUBJECTS = 6
"""The maximum number of additional images, services, flows or nodes named in one line of the
assumptions report.
"""
_TOPICS = {
    **dict.fromkeys(("pull", "start", "listen"), "start-up times"),
    **dict.fromkeys(("via", "through", "resolve"), "routes"),
    **dict.fromkeys(("holds", "data", "volumes", "shared", "state"), "data directories"),
    **dict.fromkeys(("takes", "capacity"), "response times"),
    **dict.fromkeys(("managers", "workers"), "cluster size"),
    "balancer": "load balancer",
    "boot": "node boot time",
    "calls": "calls between services",
    "existing": "external objects",
    "health_check": "accurate health checks",
    "image_health_check": "no health check in the images",
    "job": "job durations",
    "memory": "memory usage",
    "sigterm": "SIGTERM handling",
}
"""The phrases for settings in the summary of assumptions."""


class Assumption(Value, frozen=True):
    """A value that simswarm assumed, and that the user should confirm or correct."""

    key: str
    """The path of the setting, in `--set` syntax: `applications.web.calls`."""
    value: str
    """The assumed value, in YAML syntax: `[db]`."""
    reason: str = ""
    """The evidence for the value, if any: `DB_HOST=db`."""

    @classmethod
    def from_list(cls, key: str, entries: Iterable[str], reason: str) -> Assumption:
        """Return one of the assumptions whose `topic` names its first entries."""
        return cls(key, json.dumps(list(dict.fromkeys(entries)), ensure_ascii=False), reason)

    def __str__(self) -> str:
        return f"{self.key}={self.value}" + (f" ({self.reason})" if self.reason else "")

    @property
    def path(self) -> list[str]:
        """The segments of the key: `["applications", "web", "calls"]`."""
        try:
            return split_path(self.key)
        except SettingPathError:  # `x-assumed` may have been edited
            return [self.key]

    @property
    def field(self) -> str:
        """The last segment of the key: `calls`."""
        return self.path[-1]

    @property
    def topic(self) -> str:
        """A short phrase that similar assumptions share: `start-up times`."""
        if self.key in _LIST_TOPICS:
            with suppress(ValueError, TypeError):  # `x-assumed` may have been edited
                entries = json.loads(self.value)
                more = [f"{count} more"] if (count := len(entries[_NAMED_ENTRIES:])) else []
                return _LIST_TOPICS[self.key].format(join_names([*entries[:_NAMED_ENTRIES], *more]))
        match self.path:
            case ["cluster", "node", "cpus" | "memory"]:
                return "node size"
            case ["cluster", "engine"]:
                return f"Docker Engine {self.value}"
            case ["missing_files"]:
                return f"placeholders for the missing files {self.value}"
            case ["cluster", "nodes", *_]:
                return "node settings"
            case ["cluster", setting, *_] if setting != "node":
                name = setting
            case _:
                name = self.field
        return _TOPICS.get(name, name.replace("_", " "))


def format_assumption_report(assumptions: Sequence[Assumption], *, verbose: bool) -> list[str]:
    """Return one line with the topics of the assumptions, or if `verbose`, all of their values."""
    if verbose or not assumptions:
        return [f"assumed {line}" for line in format_assumption_lines(assumptions)]
    topics = dict.fromkeys(assumption.topic for assumption in assumptions)
    return [f"assumed: {', '.join(topics)}; -v shows the details"]


def format_assumption_lines(assumptions: Iterable[Assumption]) -> list[str]:
    """Format assumptions with their values, in as few lines as possible.

    Assumptions about the same image, service, flow or node share a line, unless they have a reason.
    Other subjects with identical assumptions are listed by name: `images["a"].listen=2s, .pull=2s;
    also for b, c`.
    """
    settings: defaultdict[tuple[str, str, str, str], list[str]] = defaultdict(list)
    for assumption in dict.fromkeys(assumptions):
        prefix, name = _find_subject(assumption)
        setting = str(
            Assumption(assumption.key[len(prefix) :], assumption.value, assumption.reason)
        )
        own_line = setting if assumption.reason or not prefix else ""
        settings[assumption.path[0], prefix, name, own_line].append(setting)
    subjects: defaultdict[tuple[str, str], list[tuple[str, str]]] = defaultdict(list)
    for (section, prefix, name, _), texts in settings.items():
        subjects[section, ", ".join(texts)].append((prefix, name))
    return [
        prefix + text + _format_other_subjects([name for _, name in others])
        for (_, text), [(prefix, _), *others] in subjects.items()
    ]


def _find_subject(assumption: Assumption) -> tuple[str, str]:
    """Return the key and name of an assumption's image, service, flow or node, or empty strings."""
    match assumption.path:
        case ["images", name, _, *_]:
            prefix = f'images["{name}"]'
        case ["applications" | "traffic" as section, name, _, *_]:
            prefix = f"{section}.{name}"
        case ["cluster", "nodes", name, _, *_]:
            prefix = f"cluster.nodes.{name}"
        case _:
            return "", ""
    # A path can also be spelled with other brackets and quotes.
    return (prefix, name) if assumption.key.startswith(f"{prefix}.") else ("", "")


def _format_other_subjects(names: list[str]) -> str:
    more = f" and {len(names) - MAX_SUBJECTS} more" if len(names) > MAX_SUBJECTS else ""
    return f"; also for {', '.join(names[:MAX_SUBJECTS])}{more}" if names else ""
