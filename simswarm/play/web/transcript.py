"""Keep the end of a prompt's input and output, so that a page can fetch the part that it lacks."""

from __future__ import annotations

import re
from collections import deque
from itertools import takewhile

from simswarm.play.web.messages import Effect, Entry, EntryKind

MAX_ENTRIES = 2000
MAX_CHARACTERS = 200_000
MAX_EFFECTS = 8
_TERMINAL_CONTROL = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|[\x00-\x08\x0b-\x1f\x7f]")


class Outbox:
    """The counter that orders everything sent to the page, and the most recent effects."""

    def __init__(self) -> None:
        self.cursor = 0
        self.effects: deque[Effect] = deque(maxlen=MAX_EFFECTS)

    def take_number(self) -> int:
        """Return the number for a new entry or effect."""
        self.cursor += 1
        return self.cursor


class Transcript:
    """The entries of one prompt tab. The oldest entries are dropped at the size limits."""

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self._entries: deque[Entry] = deque()
        self._characters = 0
        self.clear()  # A page may still show an earlier tab of the same name.

    def append(self, kind: EntryKind, text: str, label: str = "") -> None:
        """Add an entry, without the escape sequences and control characters of a terminal."""
        text = _TERMINAL_CONTROL.sub("", text[-MAX_CHARACTERS:])
        text = text.encode(errors="replace").decode()  # UTF-8 can't represent lone surrogates.
        if not text and kind != "input":
            return
        self._entries.append(Entry(self._outbox.take_number(), kind, text, label))
        self._characters += len(text)
        while len(self._entries) > MAX_ENTRIES or self._characters > MAX_CHARACTERS:
            self._characters -= len(self._entries.popleft().text)

    def clear(self) -> None:
        """Discard all entries, here and in the pages."""
        self._entries = deque([Entry(self._outbox.take_number(), "clear", "")])
        self._characters = 0

    def read_after(self, cursor: int) -> list[Entry]:
        """Return the entries whose numbers are greater than `cursor`, oldest first."""
        return list(takewhile(lambda entry: entry.number > cursor, reversed(self._entries)))[::-1]
