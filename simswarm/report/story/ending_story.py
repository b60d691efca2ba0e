"""Describes the end of the scenario events whose undoing leaves no other record in the trace."""

from __future__ import annotations

from collections import defaultdict

from simswarm.swarm.base.trace.scenario import EventFired


class EndingNarrator:
    """Converts the end of an event's `for` to a story sentence."""

    def __init__(self) -> None:
        self._image_changes: defaultdict[str | None, set[str]] = defaultdict(set)
        """Event id → the texts of its image changes. Events without an id share one entry."""

    def on_record(self, record: EventFired) -> str:
        """Process an `event` record, and return the sentence for its end, or "" if it has none."""
        match record.action, record.undone:
            case "image", False:
                self._image_changes[record.id].add(record.text)
            case "image", True:
                texts = self._image_changes[record.id]
                return f"the change of {min(texts) if len(texts) == 1 else 'an image'} ends"
            case "replay", True:
                return "the replay of old messages ends"
        return ""
