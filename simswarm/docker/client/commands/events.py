"""Implements `docker events`, which prints the changes to swarm objects that a node observes.

    2026-11-22T07:59:30.914249412Z service update 9aa4l1sradkinpgb62z9mxom3 (name=ev, …)

The command requests all events and filters them locally, with the same code as `serve`. Container
events are available only in `serve`.

Source: docker/cli cli/command/system/events.go; texts recorded from docker 20.10.24.
"""

from __future__ import annotations

from simswarm.docker.api.event_json import matches_filters, swarm_event_to_json
from simswarm.docker.client.command import Command, CommandContext, NonTerminationReason, Syntax
from simswarm.docker.client.dates import parse_timestamp
from simswarm.docker.client.script import Conversation, Script, conversation, send_request
from simswarm.docker.errors import FROM_DAEMON, Refusal
from simswarm.docker.flags import (
    FILTER,
    FORMAT,
    BadValue,
    Flag,
    FlagSet,
    ParsedArguments,
    UsageError,
)
from simswarm.docker.units import format_log_time
from simswarm.swarm.base.gotemplate import BadTemplate, Struct, render, to_json
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.wire.events import EventAction, EventBatch, FollowEvents, SwarmEvent

_ENDLESS = NonTerminationReason(
    "docker events never terminates without --until",
    "use --since 1h --until 0s to print past events",
)


class EventsCommand(Value, frozen=True):
    """The `docker events` command."""

    parsed: ParsedArguments

    @property
    def non_termination_reason(self) -> NonTerminationReason | None:
        """The reason why the command never terminates, or None if `--until` is given."""
        return None if self.parsed.last("until") else _ENDLESS

    def start(self, context: CommandContext) -> Conversation:
        """Start the command, which prints the matching events."""
        return self.follow(context.now, [])

    @conversation
    def follow(self, now: Instant, lines: list[str]) -> Script[str]:
        """Start the command's script, and append its output to `lines` as events arrive."""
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
        filters = self.parsed.filters
        template = self.parsed.last("format") or ""
        batch = yield from send_request(FollowEvents(since, until), EventBatch)
        while True:
            matching = (
                event
                for event in batch.events
                if matches_filters(swarm_event_to_json(event), filters)
            )
            lines += [format_event(event, template) for event in matching]
            if batch.last:
                return "\n".join(lines)
            batch = yield from send_request(None, EventBatch)


SCOPE = "swarm"


class _EventAttributes(dict[str, str]):
    """Event attributes for templates: a missing key yields an empty string, as in a Go map."""

    def __contains__(self, name: object) -> bool:
        return True

    def __missing__(self, name: str) -> str:
        return ""


def format_event(event: SwarmEvent, template: str) -> str:
    """Format an event as the Docker CLI does.

    Args:
        event: The event.
        template: A Go template, `json`, or an empty string for the default format.

    Raises:
        BadTemplate: The template is invalid, or refers to a field that does not exist.
    """
    if template in ("json", "{{json .}}"):
        return to_json(swarm_event_to_json(event))
    return (
        render(template, _build_template_fields(event))
        if template
        else _format_event_without_template(event)
    )


def _format_event_without_template(event: SwarmEvent) -> str:
    attributes = ", ".join(f"{key}={value}" for key, value in event.attributes)
    words = (
        f"{format_log_time(event.at)} {event.kind.lower()} {event.action.name.lower()} {event.id}"
    )
    return f"{words} ({attributes})" if attributes else words


def _build_template_fields(event: SwarmEvent) -> Struct:
    """Return an event's template fields. The legacy fields `Status`, `ID` and `From` are empty."""
    actor = {"ID": event.id, "Attributes": _EventAttributes(event.attributes)}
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


def _make_events_command(parsed: ParsedArguments) -> Command:
    template = parsed.last("format") or ""
    try:
        format_event(SwarmEvent(0, "Node", EventAction.CREATE, "", ()), template)
    except BadTemplate as error:
        raise UsageError(f"Error parsing format: {error.message}", template) from None
    return EventsCommand(parsed)


EVENTS = Syntax(_make_events_command, FlagSet(FILTER, FORMAT, Flag("since"), Flag("until")))
