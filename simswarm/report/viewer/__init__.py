"""Renders a run as a self-contained HTML file that needs no server and no network access.

    trace ──> tracks.py, calls.py ───────> swarm.py ────┐
    trace ──> raft_trace.py ──┐                         ├──> page.py + page.js + page.css
    the lab's nodes ──────────┴> steps.py > protocol.py ┘

The Python code computes the state at each point in time; the script only looks it up and draws it.
"""

from simswarm.report.viewer.page import Heading, Page
from simswarm.report.viewer.protocol import build_protocol_page
from simswarm.report.viewer.raft_trace import build_raft_page
from simswarm.report.viewer.recording import Recording
from simswarm.report.viewer.steps import (
    DOWN,
    NodeState,
    SentMessage,
    Step,
    describe_state_changes,
    find_key_steps,
)
from simswarm.report.viewer.swarm import build_swarm_page

__all__ = [
    "DOWN",
    "Heading",
    "NodeState",
    "Page",
    "Recording",
    "SentMessage",
    "Step",
    "build_protocol_page",
    "build_raft_page",
    "build_swarm_page",
    "describe_state_changes",
    "find_key_steps",
]
