"""A crash ends everything that its node held in memory."""

from __future__ import annotations

from simswarm.report.facts.history import RunHistory
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.record import TraceRecord
from tests.report.records import record


def start_node(node: str) -> list[TraceRecord]:
    return [
        record(1, node, "agent.session", to="open"),
        record(1, node, "secret.delivered", secret="pw", service="db"),
        record(1, node, "overlay.network", network="back", action="join"),
        record(1, node, "overlay.record", network="back", task="t1", action="add"),
    ]


def test_a_crash_ends_what_its_node_held_and_nothing_on_other_nodes():
    history = RunHistory([*start_node("w1"), *start_node("w2"), record(5, "w1", "process.crash")])
    for spans in (history.secrets, history.attachments, history.listings):
        assert [(span.record.node, span.end) for span in spans] == [
            ("w1", 5 * SECOND),
            ("w2", None),
        ]
    assert history.without_session == {"w1"}


def test_leaving_a_network_ends_only_the_listings_of_that_network():
    history = RunHistory(
        [
            *start_node("w1"),
            record(2, "w1", "overlay.record", network="front", task="t1", action="add"),
            record(3, "w1", "overlay.network", network="back", action="leave"),
        ]
    )
    assert [span.end for span in history.listings] == [3 * SECOND, None]
