"""Explains why a leader marks a healthy node as down."""

from __future__ import annotations

from simswarm.report.facts.history import RunHistory
from simswarm.report.facts.links import FaultyLinks, LinkRecord
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace import committed, consensus, faults, nodes
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.manager.dispatcher.dispatcher import UNKNOWN_HEARTBEAT_FAILURE

EXPIRY_DELAY: Duration = SECOND
"""The time in which a leader that resumes writes the nodes whose deadlines have passed."""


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
        self._silent: set[str] = set()
        """The nodes that a fault has hindered at any time since the leader was last frozen."""
        self._resumed_at: Instant | None = None
        """The time at which the leader last resumed."""
        self._has_named_freeze = False

    def on_record(self, record: TraceRecord) -> None:
        """Process a record, which the history must have processed already."""
        match record:
            case consensus.RaftRoleChanged(role="leader"):
                self._leader = record.node
                self._hindered.clear()
                self._resumed_at = None
            case faults.ProcessPaused() if record.node == self._leader:
                self._stopping.discard(record.node)
                self._silent.clear()
            case faults.ProcessResumed() if record.node == self._leader:
                self._resumed_at = record.t_ns
                self._has_named_freeze = False
            case nodes.SessionChanged(to="open"):
                self._excluded.discard(record.node)
                return
            case nodes.NodeStopping():
                self._stopping.add(record.node)
            case faults.ProcessCrashed(lose="disk"):
                self._stopping.discard(record.node)
                self._excluded.add(record.node)
            case faults.ProcessCrashed() | faults.ProcessPaused():
                self._stopping.discard(record.node)
            case (
                nodes.NodeLeft()
                | nodes.NodeFailed()
                | nodes.NodeLocked()
                | nodes.CertificateExpired()
            ):
                # The node can't register, although its dockerd runs.
                self._excluded.add(record.node)
            case _ if isinstance(record, LinkRecord):
                self._links.on_record(record)
            case _:
                return
        faulty_peers = self._links.find_faulty_peers(self._leader)
        hindered = {*self._history.outages, *self._stopping, *self._excluded, *faulty_peers}
        self._hindered |= hindered
        self._silent |= hindered - {self._leader}

    def explain_down(self, record: committed.NodeStateChanged) -> str | None:
        """Explain the `node.state` record of a node that is down, if it was only late."""
        node = record.subject
        if self._history.is_about_old_node(record):
            return None
        has_resumed = self._resumed_at is not None and record.t_ns - self._resumed_at < EXPIRY_DELAY
        if has_resumed and node not in self._silent:
            if self._has_named_freeze:
                return "although it is running"
            self._has_named_freeze = True
            return (
                f"although it is running: its deadline passed while {self._leader} was frozen "
                "(known Docker behavior: frozen manager takes nodes down)"
            )
        was_hindered = not self._hindered.isdisjoint((node, self._leader))
        if record.message != UNKNOWN_HEARTBEAT_FAILURE or was_hindered:
            return None
        if node == self._leader:
            return "although it is running and is the new leader: its agent didn't register in time"
        return "although it is running and can reach the new leader: it didn't register in time"
