"""Explains why a new leader marks a healthy node as down."""

from __future__ import annotations

from simswarm.report.facts.history import RunHistory
from simswarm.report.facts.links import LINK_KINDS, FaultyLinks
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.manager.dispatcher.dispatcher import UNKNOWN_HEARTBEAT_FAILURE

_EXCLUSIONS = ("node.left", "node.failed", "node.locked", "node.certificate")
"""The kinds of records after which a node can't register, although its dockerd runs."""


class RegistrationNarrator:
    """Tracks which nodes a fault has hindered from registering with the latest leader."""

    def __init__(self, history: RunHistory) -> None:
        self._history = history
        self._links = FaultyLinks()
        self._leader = ""
        self._stopping: set[str] = set()
        self._excluded: set[str] = set()
        """The nodes that have lost their membership or credentials, until their next session."""
        self._hindered: set[str] = set()
        """The nodes that a fault has hindered at any time since the latest election."""

    def on_record(self, record: TraceRecord) -> None:
        """Process a record, which the history must have processed already."""
        match record.kind:
            case "raft.role" if record.get("role") == "leader":
                self._leader = record.node
                self._hindered.clear()
            case "agent.session" if record.get("to") == "open":
                self._excluded.discard(record.node)
                return
            case "node.stopping":
                self._stopping.add(record.node)
            case "process.crash" | "process.pause":
                self._stopping.discard(record.node)
                if record.get("lose", None) == "disk":
                    self._excluded.add(record.node)
            case kind if kind in _EXCLUSIONS:
                self._excluded.add(record.node)
            case kind if kind in LINK_KINDS:
                self._links.on_record(record)
            case _:
                return
        faulty_peers = self._links.find_faulty_peers(self._leader)
        self._hindered.update(self._history.outages, self._stopping, self._excluded, faulty_peers)

    def explain_down(self, record: TraceRecord) -> str | None:
        """Explain the `node.state` record of a node that is down, if it was only late."""
        node = record.get("subject")
        if (
            record.get("message") != UNKNOWN_HEARTBEAT_FAILURE
            or self._history.is_about_old_node(record)
            or not self._hindered.isdisjoint((node, self._leader))
        ):
            return None
        if node == self._leader:
            return "although it is running and is the new leader: its agent didn't register in time"
        return "although it is running and can reach the new leader: it didn't register in time"
