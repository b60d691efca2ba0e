"""Reports changes of services and containers to the programs that follow Docker's events."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TypeAlias

from simswarm.swarm.base.trace.containers import ContainerChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.model.objects import Service
from simswarm.swarm.store import Change

Listener: TypeAlias = Callable[[str | None], None]
"""Receives the node of a container's event, or None for a service's, which all managers report."""


class DockerEvents:
    """The events of all engines. Docker has none for tasks."""

    def __init__(self) -> None:
        self._listeners: dict[Listener, None] = {}

    def subscribe(self, listener: Listener) -> Callable[[], None]:
        """Report all further events to a listener. Return the function that ends this."""
        self._listeners[listener] = None
        return lambda: self._listeners.pop(listener)

    def on_committed(self, changes: Sequence[Change]) -> None:
        """Report that a service was created, removed or changed, if only in its update's status."""
        if self._listeners and any(isinstance(change.object, Service) for change in changes):
            self._notify(None)

    def on_record(self, record: TraceRecord) -> None:
        """Report that a container was created, started, stopped or removed."""
        if isinstance(record, ContainerChanged) and record.action != "kill":
            self._notify(record.node)

    def _notify(self, node: str | None) -> None:
        for listener in self._listeners:
            listener(node)
