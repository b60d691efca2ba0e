"""Status reports are sent one at a time, the latest per task, until they are acknowledged."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.agent.session import REPORT_TIMER, Phase, Reporter
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.objects import TaskState as S
from simswarm.swarm.model.objects import TaskStatus
from tests.swarm.agent.harness import AgentHarness


class Line:
    """As much of a session as a reporter needs."""

    def __init__(self) -> None:
        self.phase = Phase.OPEN
        self.id = "s1"
        self.target = "m1"


class Counter(AgentHarness):
    def __init__(self) -> None:
        super().__init__()
        self.reporter = Reporter(self.out, "n1")
        self.line = Line()

    def pump(self, after: int = 0) -> None:
        self.reporter.send_next_report(self.line, after)
        self.drain()
        self.reporter.check_invariants()


def updates(harness: AgentHarness) -> list[tuple[str, S]]:
    return [(id, status.state) for message in harness.take() for id, status in message.updates]


def test_reports_go_one_at_a_time_in_order():
    harness = Counter()
    harness.reporter.put("t1", TaskStatus(S.ACCEPTED))
    harness.reporter.put("t2", TaskStatus(S.ACCEPTED))
    harness.pump()
    harness.pump()
    assert updates(harness) == [("t1", S.ACCEPTED)]
    harness.reporter.on_accepted(1)
    harness.pump()
    assert updates(harness) == [("t2", S.ACCEPTED)]


def test_only_the_latest_status_of_a_task_waits():
    harness = Counter()
    for state in (S.ACCEPTED, S.PREPARING, S.ACCEPTED, S.READY):
        harness.reporter.put("t1", TaskStatus(state))
    harness.pump()
    assert updates(harness) == [("t1", S.READY)]
    harness.reporter.on_accepted(1)
    harness.pump()
    assert updates(harness) == []


def test_report_waits_for_the_write_of_its_status():
    harness = Counter()
    harness.reporter.put("t1", TaskStatus(S.ACCEPTED))
    harness.pump(after=7)
    assert [after for _, _, after in harness.sent] == [7]


def test_report_in_flight_is_sent_again_after_a_lost_session():
    harness = Counter()
    harness.reporter.put("t1", TaskStatus(S.READY))
    harness.pump()
    harness.reporter.on_session_lost()
    harness.drain()
    assert REPORT_TIMER not in harness.timers
    harness.pump()
    assert updates(harness) == [("t1", S.READY), ("t1", S.READY)]


def test_report_in_flight_is_superseded_by_a_newer_one():
    harness = Counter()
    harness.reporter.put("t1", TaskStatus(S.READY))
    harness.pump()
    harness.reporter.put("t1", TaskStatus(S.RUNNING))
    harness.reporter.on_session_lost()
    harness.take()
    harness.pump()
    assert updates(harness) == [("t1", S.RUNNING)]


def test_nothing_is_sent_without_a_session():
    harness = Counter()
    harness.line.phase = Phase.WAITING
    harness.reporter.put("t1", TaskStatus(S.READY))
    harness.pump()
    assert harness.sent == []


def test_response_to_an_earlier_report_is_ignored():
    harness = Counter()
    harness.reporter.put("t1", TaskStatus(S.READY))
    harness.pump()
    harness.reporter.on_session_lost()
    harness.pump()
    harness.reporter.on_accepted(1)
    harness.reporter.put("t2", TaskStatus(S.READY))
    harness.take()
    harness.pump()
    assert harness.sent == []


def test_report_has_5_seconds():
    harness = Counter()
    harness.reporter.put("t1", TaskStatus(S.READY))
    harness.pump()
    assert harness.timers[REPORT_TIMER] == harness.out.now.mono + 5 * SECOND


def test_forgotten_task_is_not_reported():
    harness = Counter()
    harness.reporter.put("t1", TaskStatus(S.READY))
    harness.pump()
    harness.reporter.put("t2", TaskStatus(S.READY))
    harness.reporter.forget("t2")
    harness.reporter.forget("t1")
    harness.take()
    harness.pump()
    assert harness.sent == []


@given(
    st.lists(
        st.one_of(
            st.tuples(st.just("put"), st.sampled_from([S.ACCEPTED, S.READY, S.RUNNING, S.FAILED])),
            st.tuples(st.just("taken"), st.none()),
            st.tuples(st.just("lost"), st.none()),
        ),
        max_size=40,
    )
)
@pytest.mark.slow
def test_agt04_reported_states_never_fall_and_the_last_arrives(events):
    """The task itself never goes back; whatever the session does, neither do its reports."""
    harness = Counter()
    highest = None
    for event, state in events:
        if event == "put" and (highest is None or state >= highest):
            highest = state
            harness.reporter.put("t1", TaskStatus(state))
        elif event == "taken":
            harness.reporter.on_accepted(harness.reporter._request)
        elif event == "lost":
            harness.reporter.on_session_lost()
        harness.pump()
    for _ in range(3):
        harness.reporter.on_accepted(harness.reporter._request)
        harness.pump()
    seen = [state for _, state in updates(harness)]
    assert seen == sorted(seen)
    assert (seen[-1] if seen else None) == highest
