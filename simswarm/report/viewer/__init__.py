"""Renders a run as a self-contained HTML file that needs no server and no network access.

    trace ──> tracks.py, calls.py ─────────────> run_data.py ──> swarm.py ──┐
    trace ──> raft_trace.py ──┐                                             ├──> page.py, assets/
    the lab's nodes ──────────┴──> steps.py ──> protocol.py ────────────────┘

`path_data.py` adds the paths of the tasks (`report/task_path/`) to the data of a run, and
`node_data.py` the volumes on each node.

The Python code computes the state at each point in time; the script only looks it up and draws it.
A served page embeds the same script with `build_host_page`, and feeds it from a `RunDataBuilder`.
"""

from simswarm.report.viewer.page import Heading, HostPage, Page, build_host_page
from simswarm.report.viewer.protocol import build_protocol_page
from simswarm.report.viewer.raft_trace import build_raft_page
from simswarm.report.viewer.recording import Recording
from simswarm.report.viewer.run_data import RunDataBuilder
from simswarm.report.viewer.steps import DOWN, NodeState, ProtocolStep, SentMessage
from simswarm.report.viewer.swarm import build_swarm_page

__all__ = [
    "DOWN",
    "Heading",
    "HostPage",
    "NodeState",
    "Page",
    "ProtocolStep",
    "Recording",
    "RunDataBuilder",
    "SentMessage",
    "build_host_page",
    "build_protocol_page",
    "build_raft_page",
    "build_swarm_page",
]
