"""Represents and formats assumptions: values that simswarm chose because a scenario omits them."""

from __future__ import annotations

import re
from collections.abc import Iterable

from simswarm.swarm.base.values import Value

ARP_CACHE = "model.arp_cache"
"""The key of the assumption that a node's containers share an ARP cache. No setting changes it."""
MEMORY_LEAK = "model.memory_leak"
"""The key of the assumption that a memory leak doesn't matter if its kill follows the run."""
HEALTH_CHECK = "model.health_check"
"""The key of the assumption that the command of a health check detects the simulated health."""
MAX_SUBJECTS = 6
"""The maximum number of additional images, services, flows or nodes named in one line of the
assumptions report.
"""
_TEXT = re.compile(
    r"""(?P<path>images\["(?P<image>[^"]*)"\]
                |(?P<section>applications|traffic|cluster\.nodes)\.(?P<name>[^.=]+))
        (?P<setting>\.[^=]+=.*)""",
    re.VERBOSE | re.DOTALL,
)


class Assumption(Value, frozen=True):
    """A value that simswarm assumed, and that the user should confirm or correct."""

    key: str
    """The path of the setting, in `--set` syntax: `applications.web.calls`."""
    value: str
    """The assumed value, in YAML syntax: `[db]`."""
    reason: str = ""
    """The evidence for the value, if any: `DB_HOST=db`."""

    def __str__(self) -> str:
        return f"{self.key}={self.value}" + (f" ({self.reason})" if self.reason else "")

    @property
    def field(self) -> str:
        """The last segment of the key: `calls`."""
        return self.key.rpartition(".")[2]


def merge_assumption_lines(assumptions: Iterable[str]) -> list[str]:
    """Merge formatted assumptions into as few lines as possible.

    Assumptions about the same image, service, flow or node share a line, unless they have a reason.
    Other subjects with identical assumptions are listed by name: `images["a"].listen=2s, .pull=2s;
    also for b, c`.
    """
    settings: dict[tuple[str, str, str, str], list[str]] = {}
    for text in dict.fromkeys(assumptions):
        if parsed := _TEXT.fullmatch(text):
            setting, name = parsed["setting"], parsed["image"] or parsed["name"]
            separate_line = setting if setting.endswith(")") else ""
            subject = parsed["section"] or "images", parsed["path"], name, separate_line
            settings.setdefault(subject, []).append(setting)
        else:
            settings["", "", "", text] = [text]
    subjects_by_settings: dict[tuple[str, str], list[tuple[str, str]]] = {}
    for (section, path, name, _), subject_settings in settings.items():
        subjects_by_settings.setdefault((section, ", ".join(subject_settings)), []).append(
            (path, name)
        )
    return [
        path + text + _format_other_subjects([name for _, name in others])
        for (_, text), [(path, _), *others] in subjects_by_settings.items()
    ]


def _format_other_subjects(names: list[str]) -> str:
    more = f" and {len(names) - MAX_SUBJECTS} more" if len(names) > MAX_SUBJECTS else ""
    return f"; also for {', '.join(names[:MAX_SUBJECTS])}{more}" if names else ""
