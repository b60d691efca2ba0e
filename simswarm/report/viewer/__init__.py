"""Shows a run as one HTML file that needs no server and no network.

    trace ──> tracks.py, calls.py ───────> swarm.py ────┐
    trace ──> raft_trace.py ──┐                         ├──> page.py + page.js + page.css
    the lab's nodes ──────────┴> steps.py > protocol.py ┘

Python decides what is true at each moment; the script only looks it up and draws it.
"""

from simswarm.report.viewer.page import Heading, Page
from simswarm.report.viewer.protocol import protocol_page
from simswarm.report.viewer.raft_trace import raft_page
from simswarm.report.viewer.recording import Recording
from simswarm.report.viewer.steps import DOWN, NodeState, Sent, Step, key_steps, state_changes
from simswarm.report.viewer.swarm import swarm_page

__all__ = [
    "DOWN",
    "Heading",
    "NodeState",
    "Page",
    "Recording",
    "Sent",
    "Step",
    "key_steps",
    "protocol_page",
    "raft_page",
    "state_changes",
    "swarm_page",
]
