"""Inputs that a scenario doesn't state, and for which simswarm has chosen a value."""

from __future__ import annotations

import re
from collections.abc import Iterable

from simswarm.swarm.base.values import Value

MAX_SUBJECTS = 6
"""A line names at most this many further images, services, flows or nodes."""
_TEXT = re.compile(
    r"""(?P<path>images\["(?P<image>[^"]*)"\]
                |(?P<section>applications|traffic|cluster\.nodes)\.(?P<name>[^.=]+))
        (?P<setting>\.[^=]+=.*)""",
    re.VERBOSE | re.DOTALL,
)


class Guess(Value, frozen=True):
    """A value that the user should confirm or correct."""

    key: str
    """The path that sets it, as `--set` takes it: `applications.web.calls`."""
    value: str
    """The value as it would be written there: `[db]`."""
    reason: str = ""
    """The evidence for it, if there is any: `DB_HOST=db`."""

    def __str__(self) -> str:
        return f"{self.key}={self.value}" + (f" ({self.reason})" if self.reason else "")

    @property
    def field(self) -> str:
        """The last step of its key: `calls`."""
        return self.key.rpartition(".")[2]


def guess_lines(guesses: Iterable[str]) -> list[str]:
    """Group guesses, as `str` writes them, into few lines.

    Those of one image, service, flow or node share a line, unless they have a reason. Others with
    the same guesses are only named: `images["a"].listen=2s, .pull=2s; also for b, c`.
    """
    settings: dict[tuple[str, str, str, str], list[str]] = {}
    for text in dict.fromkeys(guesses):
        if found := _TEXT.fullmatch(text):
            setting, name = found["setting"], found["image"] or found["name"]
            apart = setting if setting.endswith(")") else ""
            subject = found["section"] or "images", found["path"], name, apart
            settings.setdefault(subject, []).append(setting)
        else:
            settings["", "", "", text] = [text]
    alike: dict[tuple[str, str], list[tuple[str, str]]] = {}
    for (section, path, name, _), own in settings.items():
        alike.setdefault((section, ", ".join(own)), []).append((path, name))
    return [
        path + text + _also_for([name for _, name in others])
        for (_, text), [(path, _), *others] in alike.items()
    ]


def _also_for(names: list[str]) -> str:
    more = f" and {len(names) - MAX_SUBJECTS} more" if len(names) > MAX_SUBJECTS else ""
    return f"; also for {', '.join(names[:MAX_SUBJECTS])}{more}" if names else ""
