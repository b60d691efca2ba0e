"""Handles `call` events, which replay control API requests recorded by `simswarm serve`.

A served session and the replay of its recording both send their requests through this module.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from simswarm.docker.addresses import parse_endpoint
from simswarm.runner.events.client import FOREVER, RESPONSE_TIMEOUT
from simswarm.runner.events.handler_interface import (
    AppliedAction,
    NoEffect,
    Occurrence,
    PreparedAction,
)
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model import actions
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.scenario import CallEnded
from simswarm.swarm.base.values import Value
from simswarm.swarm.pki.tokens import without_secrets
from simswarm.swarm.wire.control import CallFailed, Result
from simswarm.swarm.wire.events import FollowEvents
from simswarm.swarm.wire.logs import SubscribeLogs
from simswarm.worlds.world import World


class CallHandler:
    """Sends the recorded control API requests (`call` events) of a run."""

    def __init__(self, world: World, view: ClusterView, adapt: Callable[[Value], Value]) -> None:
        self._world = world
        self._view = view
        self._adapt = adapt
        self._open: dict[str, int] = {}
        """Call ids by event id."""

    def prepare(self, occurrence: Occurrence, action: actions.Call) -> PreparedAction:
        """Return the node that is about to be called, or the reason why it can't be."""
        if action.node not in self._world.hosts:
            remark = f"there is no node {action.node}"
            return PreparedAction(text=action.text, remarks=[remark], no_effect=NoEffect.FAILED)
        return PreparedAction(
            targets=(action.node,), text=action.text, apply=partial(self._apply, occurrence, action)
        )

    def _apply(self, occurrence: Occurrence, action: actions.Call) -> AppliedAction:
        """Change a node's address, cancel an earlier request, or send the event's request."""
        if action.advertise is not None:
            self._view.addresses.advertise(action.node, parse_endpoint(action.advertise))
        elif action.request is None:
            self._world.cancel_call(self._open.pop(action.cancel or "", 0))
        else:
            self._send(occurrence, action, action.request)
        return AppliedAction()

    def _send(self, occurrence: Occurrence, action: actions.Call, request: Value) -> None:
        id = occurrence.event.id
        timeout = FOREVER if _is_streaming_call(action) else RESPONSE_TIMEOUT
        on_reply = partial(self._on_reply, occurrence, action, request, self._world.t)
        call = self._world.call(action.node, self._adapt(request), on_reply, timeout)
        if id is not None:
            self._open[id] = call

    def _on_reply(
        self,
        occurrence: Occurrence,
        action: actions.Call,
        request: Value,
        sent: Instant,
        result: Result | None,
    ) -> None:
        event = occurrence.event
        self._view.event_log.record_response(occurrence.number, event, sent, request, result)
        error = without_secrets(result.message) if isinstance(result, CallFailed) else None
        if error or not _is_streaming_call(action):
            self._world.observe(
                action.node,
                CallEnded(
                    client="api",
                    event=event.id,
                    method=action.text,
                    target=action.node,
                    result="",
                    error=f"{action.node} does not answer" if result is None else error,
                    duration=(self._world.t - sent) / 1e9,
                ),
            )
        occurrence.respond(result)


def _is_streaming_call(action: actions.Call) -> bool:
    return isinstance(action.request, FollowEvents | SubscribeLogs)
