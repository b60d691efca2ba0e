"""`docker events`: print the changes of the swarm's objects that one node hears of.

    2026-11-22T07:59:30.914249412Z service update 9aa4l1sradkinpgb62z9mxom3 (name=ev, …)

All events are requested and filtered here, by the same code as in `serve`. Only `serve` has those
of containers.

Source: docker/cli cli/command/system/events.go; texts recorded from docker 20.10.24.
"""

from __future__ import annotations

from simswarm.docker.api.event_json import passes, swarm_event_json
from simswarm.docker.client.command import Command, CommandContext, Endless, Syntax
from simswarm.docker.client.dates import parse_timestamp
from simswarm.docker.client.script import Conversation, Script, ask, conversation
from simswarm.docker.errors import FROM_DAEMON, Refusal
from simswarm.docker.flags import FILTER, FORMAT, BadValue, Flag, FlagSet, Parsed, UsageError
from simswarm.docker.units import log_time
from simswarm.swarm.base.gotemplate import BadTemplate, Struct, render, to_json
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.wire.watch import EventBatch, FollowEvents, SwarmEvent, WatchAction

_ENDLESS = Endless(
    "docker events never ends by itself without --until",
    "with --since 1h --until 0s it tells the past",
)


class EventsCommand(Value, frozen=True):
    """`docker events`."""

    parsed: Parsed

    @property
    def endless(self) -> Endless | None:
        """None if it ends by itself."""
        return None if self.parsed.last("until") else _ENDLESS

    def start(self, context: CommandContext) -> Conversation:
        """Start the command's script."""
        return self.follow(context.now, [])

    @conversation
    def follow(self, now: Instant, lines: list[str]) -> Script[str]:
        """Start the command's script, which adds what it prints to `lines`."""
        try:
            since, until = (
                parse_timestamp(text, now) if text else None
                for text in map(self.parsed.last, ("since", "until"))
            )
        except BadValue as error:
            raise Refusal(str(error)) from None
        if since is not None and until is not None and since > until:
            text = f"`since` time ({since // SECOND}) cannot be after `until` time"
            raise Refusal(f"{FROM_DAEMON}{text} ({until // SECOND})")
        filters, form = self.parsed.filters, self.parsed.last("format") or ""
        told = yield from ask(FollowEvents(since, until), EventBatch)
        while True:
            wanted = (event for event in told.events if passes(swarm_event_json(event), filters))
            lines += [event_line(event, form) for event in wanted]
            if told.last:
                return "\n".join(lines)
            told = yield from ask(None, EventBatch)


SCOPE = "swarm"


class _Attributes(dict[str, str]):
    """A mapping for templates: an unknown name is an empty text, not an error."""

    def __contains__(self, name: object) -> bool:
        return True

    def __missing__(self, name: str) -> str:
        return ""


def event_line(event: SwarmEvent, form: str) -> str:
    """Write an event as docker's client does.

    Args:
        event: What happened.
        form: A template, `json`, or nothing.

    Raises:
        BadTemplate: the template asks for what isn't there.
    """
    if form in ("json", "{{json .}}"):
        return to_json(swarm_event_json(event))
    return render(form, _as_struct(event)) if form else _in_short(event)


def _in_short(event: SwarmEvent) -> str:
    attributes = ", ".join(f"{key}={value}" for key, value in event.attributes)
    words = f"{log_time(event.at)} {event.kind.lower()} {event.action.name.lower()} {event.id}"
    return f"{words} ({attributes})" if attributes else words


def _as_struct(event: SwarmEvent) -> Struct:
    """Return the fields for templates. Three of them only exist for old clients, and are empty."""
    actor = {"ID": event.id, "Attributes": _Attributes(event.attributes)}
    fields = {
        "Status": "",
        "ID": "",
        "From": "",
        "Type": event.kind.lower(),
        "Action": event.action.name.lower(),
        "Actor": Struct("events.Actor", actor),
        "Scope": SCOPE,
        "Time": event.at // SECOND,
        "TimeNano": event.at,
    }
    return Struct("*events.Message", fields)


def _make(parsed: Parsed) -> Command:
    form = parsed.last("format") or ""
    try:
        event_line(SwarmEvent(0, "Node", WatchAction.CREATE, "", ()), form)
    except BadTemplate as error:
        raise UsageError(f"Error parsing format: {error.message}", form) from None
    return EventsCommand(parsed)


EVENTS = Syntax(_make, FlagSet(FILTER, FORMAT, Flag("since"), Flag("until")))
