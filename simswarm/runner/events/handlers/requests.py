"""Handles `request` events. `traffic/single_requests.py` sends the request, and records it."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from simswarm.runner.events.handler_interface import (
    AppliedAction,
    NoEffect,
    Occurrence,
    PreparedAction,
)
from simswarm.runner.traffic.single_requests import SingleRequests
from simswarm.scenario.model import actions
from simswarm.swarm.base.entropy import Entropy
from simswarm.worlds.sim.traffic.requests import NO_ENTRY, RequestOutcome


@dataclass(slots=True, eq=False, repr=False)
class RequestHandler:
    """Sends single requests to published ports or DNS names."""

    _requests: SingleRequests
    _entropy: Entropy

    def prepare(self, occurrence: Occurrence, action: actions.Request) -> PreparedAction:
        """Return the node that routes the request, or the reason why it can't be sent."""
        if problem := self._requests.find_missing_end(action):
            return PreparedAction(
                text=_describe_request(action),
                remarks=[problem],
                no_effect=NoEffect.FAILED,
                apply=partial(_refuse, occurrence, problem),
            )
        return PreparedAction(
            targets=(self._requests.get_entry(action),),
            text=_describe_request(action),
            apply=partial(self._send, occurrence, action),
        )

    def _send(self, occurrence: Occurrence, action: actions.Request) -> AppliedAction:
        entropy = self._entropy.fork(f"request/{occurrence.number}/{occurrence.count}")
        self._requests.send(action, entropy, occurrence.respond)
        return AppliedAction()


def _refuse(occurrence: Occurrence, problem: str) -> AppliedAction:
    occurrence.respond(RequestOutcome(error=NO_ENTRY, cause=problem))
    return AppliedAction()


def _describe_request(action: actions.Request) -> str:
    sender = "" if action.source is None else f" from {action.source}"
    if action.port == "ping":
        return f"ping{sender} to {action.to}"
    return f"request{sender} to {action.to or action.node}:{action.port}"
